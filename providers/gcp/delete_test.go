package gcp_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// failDelete has Google accept one delete and then fail it, and returns Google's message.
func (f *fixture) failDelete(id, failure string) string {
	f.Helper()
	late := gcefake.Late{Method: "instances.delete", Times: 1, Failure: gcefake.Failed(failure, "", "", "")}
	f.cloud.FailLate(late)
	sent := f.cloud.Count("instances.delete")
	_ = f.Delete(f.Context(), id) // it reports any earlier failure
	require.Equal(f, sent+1, f.cloud.Count("instances.delete"))
	f.waitRunning(id)
	return late.Failure.Error.GetErrors()[0].GetMessage()
}

func TestDelete_ReportsFailedOperationUntilInstanceIsGone(t *testing.T) {
	t.Parallel()
	for _, failure := range []string{"op-permission", "op-internal", "op-rate"} {
		t.Run(failure, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			id := f.create(request())
			f.waitRunning(id)
			message := f.failDelete(id, failure)

			otherWorker := f.reopen(installation)
			for _, call := range []string{"sends the new request", "finds it in progress"} {
				err := otherWorker.Delete(t.Context(), id)
				require.ErrorContains(t, err, message, call)
				require.Equal(t, providers.ErrTransient, providers.ClassOf(err), call)
				require.Equal(t, 2, f.cloud.Count("instances.delete"), call)
			}

			f.waitGone(id)
			require.NoError(t, f.Delete(t.Context(), id))
		})
	}
}

func TestDelete_QuotesLatestFailedOperation(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	f.waitRunning(id)
	f.failDelete(id, "op-internal")
	latest := f.failDelete(id, "op-permission")
	require.ErrorContains(t, f.Delete(t.Context(), id), latest)
}

func TestDelete_IsSentAgainIfFailureLeftInstanceStopping(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	f.waitRunning(id)
	message := f.failDelete(id, "op-internal")
	f.machine(id).State(gcefake.Stopping)

	require.ErrorContains(t, f.Delete(t.Context(), id), message)
	f.waitGone(id)
}

func TestDelete_IgnoresFailureOfEarlierInstanceWithThatName(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	f.waitRunning(id)
	f.failDelete(id, "op-internal")
	successor := f.machine(id).Message()
	successor.Id = new(successor.GetId() + 1000)
	f.machine(id).Vanish()
	f.cloud.Plant(placeOf(id), successor)

	require.NoError(t, f.Delete(t.Context(), id))
	require.Equal(t, 2, f.cloud.Count("instances.delete"))
}

// The instance reads as 404 a moment before its delete ends. Its disk is attached until then.
func TestDelete_IsNotRepeatedForInstanceThatIsNearlyGone(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	f.waitRunning(id)
	slow := defaultPace()
	slow.Stopping = 300 * step
	f.cloud.SetPace(slow)
	require.NoError(t, f.Delete(t.Context(), id))
	f.machine(id).Hide(slow.Stopping)

	require.NoError(t, f.Delete(t.Context(), id))
	require.Equal(t, 1, f.cloud.Count("instances.delete"))
}

func TestDelete_IgnoresFailureIfNewRequestFindsNoInstance(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	f.waitRunning(id)
	f.failDelete(id, "op-internal")
	place := placeOf(id)
	gone := gcefake.Captured("delete-404").About(project, place.Zone, place.Name)
	f.cloud.Inject(gcefake.Fault{Method: "instances.delete", Answer: gone})

	require.NoError(t, f.Delete(t.Context(), id))
}
