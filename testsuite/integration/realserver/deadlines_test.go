package realserver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// A deadline expires in one of two ways. A watch returns at it by itself, but during a backoff it needs a timer.

const shortDeadline = "3s"

func TestDeadline_ProvisioningExpiresDuringABoot(t *testing.T) {
	v := newVMFixture(t)
	limited := spec
	limited.Deadlines.Provisioning = shortDeadline
	v.start(limited)
	v.awaitState(v1.PhaseProvisioning, v1.ReasonProvisioningTimeout)
	v.boot(1)
	v.shutDown()
}

func TestDeadline_ProvisioningExpiresDuringABackoff(t *testing.T) {
	v := newVMFixture(t)
	v.backend.Before(providers.OpCreate, fake.Failing(providers.ErrQuotaExceeded))
	limited := spec
	limited.Deadlines.Provisioning = shortDeadline
	v.start(limited)
	v.awaitEvent(v1.ReasonProvisioningTimeout)
	require.Contains(t, v.awaitState(v1.PhasePending, v1.ReasonQuotaExceeded).Message, "past deadlines.provisioning")
	require.Equal(t, 1, v.backend.Calls(providers.OpCreate), "the backoff goes on")
	v.deleteAndVerify()
}

func TestDeadline_DeleteExpiresDuringAShutdown(t *testing.T) {
	v := newVMFixture(t)
	limited := spec
	limited.Deadlines.Delete = shortDeadline
	v.start(limited)
	v.boot(1)
	v.requestDelete()
	v.awaitState(v1.PhaseDeleting, v1.ReasonStuckDeleting)
	v.finishDelete()
	v.awaitDeleted()
}

func TestDeadline_DeleteExpiresDuringABackoff(t *testing.T) {
	v := newVMFixture(t)
	limited := spec
	limited.Deadlines.Delete = shortDeadline
	v.start(limited)
	v.boot(1)
	v.backend.NextErr(providers.OpDelete, providers.ErrPermanent)
	v.requestDelete()
	v.awaitEvent(v1.ReasonStuckDeleting)
	require.Contains(t, v.awaitState(v1.PhaseDeleting, v1.ReasonPermanentError).Message, "past deadlines.delete")

	v.update(proxy.UpdateRetry, proxy.ReasonInput{})
	v.finishDelete()
	v.awaitDeleted()
}

func TestDeadline_FirstHealthyExpiresWhileBlocked(t *testing.T) {
	v := newVMFixture(t)
	v.start(spec)
	v.boot(1)
	v.backend.Before(providers.OpGet, fake.Failing(providers.ErrPermanent))
	v.awaitState(v1.PhaseBlocked, v1.ReasonPermanentError)
	v.continueWith(func(s *proxy.State) { s.RunningSince = time.Now().Add(3*time.Second - v1.DefaultFirstHealthy) })
	v.awaitEvent("FirstHealthyTimeout")
	healthy, _ := v.get().Status.Condition(v1.ConditionHealthy)
	require.Contains(t, healthy.Message, "past deadlines.firstHealthy")

	v.backend.Heal()
	v.shutDown()
}

func TestDeadline_FirstHealthyEndsTheFirstProbe(t *testing.T) {
	h := newHealthFixture(t)
	h.hasProbeTarget = true
	h.denies.Store(true)
	h.startWorker()
	limited := spec
	limited.Port = h.port
	limited.Deadlines.FirstHealthy = shortDeadline
	h.apply("apply", limited)
	h.awaitHealth(v1.ReasonRefused)
	require.Eventually(t, func() bool { return !h.get().Status.AwaitingProbe }, waitFor, tick)
	_, isListed := v1.EndpointOf(h.get())
	require.False(t, isListed, "the failed probe stands")
	h.deleteAndVerify()
}

// The deadline must fire although the watch is backing off for an hour.
func TestDeadline_InterruptsWatch(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	limited := spec
	limited.Deadlines.FirstHealthy = shortDeadline
	fx.apply("apply", limited)
	fx.awaitEvent("FirstHealthyTimeout")
	status := fx.get().Status
	healthy, _ := status.Condition(v1.ConditionHealthy)
	require.Equal(t, v1.ReasonNotProbed, healthy.Reason)
	require.NotEmpty(t, healthy.Message)
	require.Equal(t, v1.PhaseRunning, status.Phase)
	fx.deleteAndVerify()
}
