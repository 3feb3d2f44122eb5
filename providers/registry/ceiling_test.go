package registry_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/provider/ceiling"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
)

// unlistedCloud accepts every create, and has yet to list any.
type unlistedCloud struct{ providers.Provider }

func (unlistedCloud) Create(_ context.Context, req providers.CreateRequest) (string, error) {
	return req.UID, nil
}
func (unlistedCloud) ListByTag(context.Context) ([]providers.Instance, error) { return nil, nil }

type limitedFleet struct {
	*registry.Live
	t    *testing.T
	file string
}

func newLimitedFleet(t *testing.T, stateDir string) limitedFleet {
	t.Helper()
	file := filepath.Join(t.TempDir(), "providers.yaml")
	factory := registry.NewFactory("cloud", func(context.Context, registry.Env, struct{}) (unlistedCloud, error) {
		return unlistedCloud{}, nil
	})
	return limitedFleet{t: t, file: file, Live: registry.NewLive(registry.LiveOptions{
		File: file, StateDir: stateDir, Options: registry.Options{Installation: "a", Factories: []registry.Factory{factory}},
	})}
}

func (f limitedFleet) load(fields string) error {
	require.NoError(f.t, os.WriteFile(f.file, []byte("providers: [{name: a, type: cloud"+fields+"}]"), 0o600))
	return f.Load(f.t.Context())
}

func (f limitedFleet) create(uid string) error {
	p, release, _ := f.Lookup("a")
	defer release()
	_, err := p.Create(f.t.Context(), providers.CreateRequest{UID: uid})
	return err
}

func TestLive_KeepsCreatesInFlightWhenMaxInstancesChanges(t *testing.T) {
	t.Parallel()
	f := newLimitedFleet(t, t.TempDir())
	require.NoError(t, f.load(", maxInstances: 1"))
	require.NoError(t, f.create("1"))
	require.ErrorAs(t, f.create("2"), new(*ceiling.ReachedError))
	require.NoError(t, f.load(", maxInstances: 2"))
	require.NoError(t, f.create("2"))
	require.ErrorAs(t, f.create("3"), new(*ceiling.ReachedError))

	require.NoError(t, f.load(""))
	require.NoError(t, f.create("3"))
	require.NoError(t, f.load(", maxInstances: 3"))
	require.Positive(t, providers.RetryAfter(f.create("4")), "the ledger has missed a create")
}

func TestLive_WaitsForItsPredecessorWithoutAStateDir(t *testing.T) {
	t.Parallel()
	f := newLimitedFleet(t, "")
	require.NoError(t, f.load(", maxInstances: 1"))
	require.Positive(t, providers.RetryAfter(f.create("1")))
}

func TestLoadFile_RefusesAMaxInstancesThatIsNoCount(t *testing.T) {
	t.Parallel()
	f := newLimitedFleet(t, "")
	for value, want := range map[string]string{
		"": "is empty", "-1": "-1 is negative", "five": "is not a whole number", "2.5": "is not a whole number",
	} {
		err := f.load(", maxInstances: " + value)
		require.ErrorContains(t, err, "providers[0].maxInstances: ", value)
		require.ErrorContains(t, err, want, value)
	}
	require.NoError(t, f.load(", maxInstances: 0"))
	require.ErrorAs(t, f.create("1"), new(*ceiling.ReachedError))
}
