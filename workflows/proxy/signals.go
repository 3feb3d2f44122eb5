package proxy

import (
	"slices"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/internal/resource"
)

// Hint is the payload of the hint signal, which makes the workflow check its instance. Renew
// requests continue-as-new, which moves the run to the newest version. ProviderChanged reports a
// new provider configuration, or other evidence against a permanent error, and retries a blocked proxy.
type Hint struct {
	Reason          string `json:"reason,omitempty"`
	Renew           bool   `json:"renew,omitempty"`
	ProviderChanged bool   `json:"providerChanged,omitempty"`
	// Secret reports that the content of one of the spec's secrets changed.
	Secret bool `json:"secret,omitempty"`
	// Reported is the region, zone and type that a listing shows for the instance with InstanceID.
	// The workflow takes it only if Renew is set.
	InstanceID string       `json:"instanceID,omitempty"`
	Reported   v1.Placement `json:"reported,omitzero"`
}

// signals holds a run's signal channels.
//
// The main loop polls them. No coroutine blocks on one, because the SDK hands a signal straight to a
// blocked receiver: the channel then looks empty, and the run could continue as new before that
// coroutine has handled it.
type signals struct {
	ctx                  workflow.Context // the root context, which a cancel request cancels
	delete, health, hint workflow.ReceiveChannel
	openProxy            workflow.ReceiveChannel
	extendDrain          workflow.ReceiveChannel
}

func newSignals(ctx workflow.Context) signals {
	return signals{
		ctx:    ctx,
		delete: workflow.GetSignalChannel(ctx, SignalDelete),
		health: workflow.GetSignalChannel(ctx, SignalHealth),
		hint:   workflow.GetSignalChannel(ctx, SignalHint),

		openProxy:   workflow.GetSignalChannel(ctx, SignalOpenProxy),
		extendDrain: workflow.GetSignalChannel(ctx, SignalExtendDrain),
	}
}

// deletePending reports whether a delete signal or cancel request has arrived. It consumes
// nothing, so validators may call it.
func (s signals) deletePending() bool { return s.delete.Len() > 0 || s.ctx.Err() != nil }

// handleSignals handles pending signals without blocking. Await conditions call it.
func (e *entity) handleSignals() {
	receiveAll(e, e.signals.delete, e.onDelete)
	receiveAll(e, e.signals.health, e.onHealth)
	receiveAll(e, e.signals.hint, e.onHint)
	receiveAll(e, e.signals.openProxy, e.onOpenProxy)
	receiveAll(e, e.signals.extendDrain, e.onExtendDrain)
	resource.DiscardUnknownSignals(e.signals.ctx, e.onInvalidSignal)
	if e.signals.ctx.Err() != nil {
		e.requestDelete(e.signals.ctx, DeleteInput{Reason: "cancelled"})
	}
}

// receiveAll handles and counts the pending signals of ch.
func receiveAll[T any](e *entity, ch workflow.ReceiveChannel, handle func(T)) {
	e.state.Messages += resource.ReceiveAll(ch, handle, e.onInvalidSignal)
}

func (e *entity) onInvalidSignal(detail string) {
	e.addEvent(e.signals.ctx, resource.EventInvalidSignal, "", detail)
}

// onHint starts a round, unless the workflow is backing off.
//
// The drift sweep repeats its hint for as long as the listing disagrees with the proxy. If every hint
// ended a backoff, a failing Create would be retried at the sweep's rate instead. A hint does so
// only if it brings what the proxy is waiting for: a new provider configuration or a new secret.
func (e *entity) onHint(h Hint) {
	s := &e.state
	if h.Renew {
		e.renew = true
		s.takeReported(h)
	}
	if h.Secret {
		s.SecretStale = true
	}
	configArrived := h.ProviderChanged && s.awaitsNewConfig()
	secretArrived := h.Secret && s.awaitsNewSecret()
	switch {
	case configArrived:
		s.RecentCreates = 0 // the new configuration may fix short-lived instances
		e.wake(e.signals.ctx, "ProviderChanged", h.Reason)
	case secretArrived, !s.InBackoff:
		e.woken = true
	}
}

// awaitsNewSecret reports whether a changed secret may repair a Blocked proxy. It is false once
// the change has been read, so that repeated hints do not cause retries.
func (s State) awaitsNewSecret() bool {
	blockedWithoutInstance := s.Status.Phase == v1.PhaseBlocked && !s.Status.Serving()
	changeUnread := s.matchesSpec() // the failed Create matches the stored digests until they are read again
	return !s.version8 && blockedWithoutInstance && changeUnread
}

// awaitsNewConfig reports whether a new provider configuration may unblock the proxy. It must
// agree with AwaitingConfigQuery.
func (s State) awaitsNewConfig() bool {
	switch s.Status.Phase {
	case v1.PhaseBlocked:
		return true
	case v1.PhaseDeleting:
		return slices.Contains(AwaitingConfigReasons(), s.reason())
	default:
		return false
	}
}
