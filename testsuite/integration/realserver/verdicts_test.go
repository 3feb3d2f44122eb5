package realserver

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// awaitSignals waits until the proxy has handled n signals.
func (fx *fixture) awaitSignals(n int) {
	fx.t.Helper()
	require.Eventually(fx.t, func() bool { return fx.signalCount() == n }, waitFor, tick)
}

func TestVerdict_IsIgnoredIfInconclusiveOrAboutAnotherAddress(t *testing.T) {
	const otherAddress = "127.9.9.9"
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	fx.signal(proxy.SignalHealth, proxy.HealthReport{Healthy: true, Reason: v1.ReasonHealthy})
	fx.signal(proxy.SignalHealth, proxy.HealthReport{Undecided: true, Reason: v1.ReasonInconclusive})
	fx.signal(proxy.SignalHealth, proxy.HealthReport{Reason: v1.ReasonUnreachable, IP: otherAddress})
	fx.signal(proxy.SignalOpenProxy,
		proxy.OpenProxyReport{Status: v1.ConditionTrue, Reason: v1.ReasonOpenProxy, IP: otherAddress})
	fx.awaitSignals(4)

	status := fx.get().Status
	healthy, _ := status.Condition(v1.ConditionHealthy)
	require.Equal(t, v1.ReasonHealthy, healthy.Reason)
	open, _ := status.Condition(v1.ConditionOpenProxy)
	require.NotEqual(t, v1.ConditionTrue, open.Status)
	fx.deleteAndVerify()
}

func TestVerdict_EndsWithTheHealthCheck(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	fx.signal(proxy.SignalHealth, proxy.HealthReport{Reason: v1.ReasonUnreachable})
	fx.awaitEvent(v1.ReasonUnreachable)
	unchecked := spec
	unchecked.HealthCheck.Disabled = true
	fx.apply("edit", unchecked)
	require.Eventually(t, func() bool {
		_, isListed := v1.EndpointOf(fx.get())
		return isListed
	}, waitFor, tick)
	fx.deleteAndVerify()
}

func TestVerdict_StopsReplacementsOfInstancesThatNeverPass(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	fx.continueWith(func(s *proxy.State) {
		for !s.Status.ReplacementStopped() {
			s.Status.FailedInstances++
		}
		s.Status.FailedInstances--
	})
	fx.awaitRunning()
	failAndReplace := func(requestID string) error {
		fx.signal(proxy.SignalHealth, proxy.HealthReport{Reason: v1.ReasonUnreachable})
		require.Eventually(t, func() bool { return fx.get().Status.Healthy != nil }, waitFor, tick)
		_, err := fx.tryUpdate(requestID, proxy.UpdateReplace, proxy.ReplaceInput{Of: proxy.IdentityOf(fx.get())})
		return err
	}

	require.NoError(t, failAndReplace("first"))
	fx.awaitInstance(2)
	fx.awaitRunning()
	require.ErrorContains(t, failAndReplace("second"), "has stopped automatic replacements")
	fx.deleteAndVerify()
}
