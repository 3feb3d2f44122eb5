package temporalrole

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
)

type waitingFleet struct {
	proxies []*v1.Proxy
	listed  int
	retried []string
}

func (f *waitingFleet) Shared(context.Context, string) ([]*v1.Proxy, error) {
	f.listed++
	return slices.Clone(f.proxies), nil
}

func (f *waitingFleet) Retry(_ context.Context, _, name, _ string, _ fleet.Request) (v1.Proxy, error) {
	f.retried = append(f.retried, name)
	return v1.Proxy{}, fleet.ErrNotFound // as for one that has just been deleted
}

func (f *waitingFleet) add(name, reason string, age time.Duration) {
	f.proxies = append(f.proxies, &v1.Proxy{
		Metadata: v1.Metadata{Name: name, CreatedAt: time.Now().Add(-age)},
		Status: v1.ProxyStatus{
			NextAttemptAt: time.Now().Add(time.Minute),
			Conditions:    []v1.Condition{{Type: v1.ConditionProvisioned, Reason: reason}},
		},
	})
}

// emptyBackend is never asked to create.
type emptyBackend struct{ providers.Provider }

func (emptyBackend) ListByTag(context.Context) ([]providers.Instance, error) { return nil, nil }

func TestRetryRefused_WakesTheOldestProxiesThatFit(t *testing.T) {
	t.Parallel()
	f := new(waitingFleet)
	filler := roomFiller{client: f, wasClear: map[string]bool{}}
	ledger := ceiling.NewLedger("", "cloud", false)
	full := ceiling.Attach(emptyBackend{}, "cloud", 0, ledger)

	for range 3 {
		require.NoError(t, filler.retryRefused(t.Context(), "cloud", emptyBackend{}))
		require.NoError(t, filler.retryRefused(t.Context(), "cloud", full))
	}
	require.Equal(t, 1, f.listed, "nothing was refused, so Temporal is asked only at the start")

	f.add("newest", v1.ReasonMaxInstancesReached, time.Minute)
	f.add("out of quota", v1.ReasonQuotaExceeded, 9*time.Minute)
	f.add("oldest", v1.ReasonMaxInstancesReached, 3*time.Minute)
	f.add("older", v1.ReasonMaxInstancesReached, 2*time.Minute)
	_, err := full.Create(t.Context(), providers.CreateRequest{UID: "a"})
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.NoError(t, filler.retryRefused(t.Context(), "cloud", full))
	require.Empty(t, f.retried)

	raised := ceiling.Attach(emptyBackend{}, "cloud", 2, ledger)
	require.NoError(t, filler.retryRefused(t.Context(), "cloud", raised))
	require.Equal(t, []string{"oldest", "older"}, f.retried)
}

func TestRetryRefused_WakesAProxyThatThePreviousWorkerHasRefused(t *testing.T) {
	t.Parallel()
	f := new(waitingFleet)
	f.add("refused", v1.ReasonMaxInstancesReached, time.Minute)
	filler := roomFiller{client: f, wasClear: map[string]bool{}}
	ledger := ceiling.NewLedger("", "cloud", false)
	for _, maxInstances := range []int{0, 1} {
		limit := ceiling.Attach(emptyBackend{}, "cloud", maxInstances, ledger)
		require.NoError(t, filler.retryRefused(t.Context(), "cloud", limit))
	}
	require.Equal(t, []string{"refused"}, f.retried)
}

func TestRetryRefused_WakesEveryProxyOnceTheCeilingIsRemoved(t *testing.T) {
	t.Parallel()
	f := new(waitingFleet)
	f.add("a", v1.ReasonMaxInstancesReached, time.Hour)
	f.add("b", v1.ReasonMaxInstancesReached, time.Minute)
	filler := roomFiller{client: f, wasClear: map[string]bool{}}
	require.NoError(t, filler.retryRefused(t.Context(), "cloud", emptyBackend{}))
	require.Equal(t, []string{"a", "b"}, f.retried)
}
