package providercheck_test

import (
	"context"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

type panicsWhenBilled struct{ checker }

func (panicsWhenBilled) BillingIncrement() time.Duration { panic("no price list") }

func activitiesOf(p providers.Provider, release func()) *providercheck.Activities {
	return &providercheck.Activities{Lookup: func(string) (providers.Provider, func(), bool) { return p, release, true }}
}

func TestCheck_ReportsAPanicAndReleasesTheProvider(t *testing.T) {
	t.Parallel()
	checks := func(do func()) checker {
		return checker{fake.New("f"), func(context.Context) []providers.TargetStatus { do(); return nil }}
	}
	for want, p := range map[string]providers.Provider{
		"nil map":        checks(func() { panic("nil map") }),
		"no price list":  panicsWhenBilled{checks(func() {})},
		"runtime.Goexit": checks(runtime.Goexit),
	} {
		released := 0
		got, err := activitiesOf(p, func() { released++ }).CheckProviders(t.Context(), []string{"f"})
		require.NoError(t, err)
		require.True(t, got[0].Supported, want)
		require.Len(t, got[0].Targets, 1, want)
		require.Equal(t, "Panicked", got[0].Targets[0].Reason)
		require.Contains(t, got[0].Targets[0].Message, want)
		require.Equal(t, 1, released, want)
	}
}

// A worker that stops cancels its activities, and providers report a cancelled call as a Timeout.
func TestCheck_ReportsNoTimeoutWhenCancelled(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	p := checker{fake.New("f"), func(context.Context) []providers.TargetStatus {
		cancel()
		return []providers.TargetStatus{{Target: "x", Reason: providers.ReasonTimeout}}
	}}
	got, err := activitiesOf(p, func() {}).CheckProviders(ctx, []string{"f"})
	require.ErrorIs(t, err, context.Canceled)
	require.Empty(t, got)
}
