package providerset

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

// changeLog notes the calls that could change a backend.
type changeLog struct {
	providers.Provider
	providers.Firewalled
	onCreate func()
	changes  []string
}

func (l *changeLog) Create(context.Context, providers.CreateRequest) (string, error) {
	l.onCreate()
	l.changes = append(l.changes, "create")
	return "", nil
}

func (l *changeLog) Delete(context.Context, string) error {
	l.changes = append(l.changes, "delete")
	return nil
}

func (l *changeLog) SyncFirewall(context.Context) error {
	l.changes = append(l.changes, "firewall")
	return nil
}

func (l *changeLog) Inventory(ctx context.Context) (providers.Inventory, error) {
	if !upkeep.IsSkipped(ctx) {
		l.changes = append(l.changes, "upkeep")
	}
	return providers.Inventory{}, nil
}

func TestGuard_ChangesNothingWhileWithheldAndRecordsACreateFirst(t *testing.T) {
	t.Parallel()
	flags := supervision.ProviderFlags{Dir: t.TempDir()}
	require.NoError(t, flags.Set("spare", supervision.Unused))
	require.NoError(t, flags.Set("spare", supervision.Withheld))
	backend := &changeLog{onCreate: func() { require.False(t, flags.Has("spare", supervision.Unused)) }}
	p := guard(backend, "spare", flags)
	firewall, _ := providers.As[providers.Firewalled](p)
	lister, _ := providers.As[providers.Inventorier](p)
	callAll := func(want error) {
		_, err := p.Create(t.Context(), providers.CreateRequest{})
		require.ErrorIs(t, err, want)
		require.ErrorIs(t, p.Delete(t.Context(), "a"), want)
		require.ErrorIs(t, firewall.SyncFirewall(t.Context()), want)
		_, err = lister.Inventory(t.Context())
		require.NoError(t, err)
	}

	callAll(providererr.ErrNotListed)
	require.Empty(t, backend.changes)
	require.True(t, flags.Has("spare", supervision.Unused))

	require.NoError(t, flags.Clear("spare", supervision.Withheld))
	callAll(nil)
	require.Equal(t, []string{"create", "delete", "firewall", "upkeep"}, backend.changes)
}
