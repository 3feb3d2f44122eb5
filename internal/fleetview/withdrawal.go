package fleetview

import (
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// replaceGrace is how long an instance is withdrawn while its replacement has not started.
// It outlasts any ?wait=. After it, a working proxy returns to service.
const replaceGrace = 2 * time.Minute

// withdrawal is an acknowledged write that the proxy's status does not show yet: a delete
// sent as a signal because no worker responded, or a replace in a run of version 8.
type withdrawal struct {
	phase        v1.Phase // Deleting or Replacing
	updateResult v1.Proxy
	at           time.Time
}

// covers reports whether p still lacks the write's effect. Both w and p may be nil.
func (w *withdrawal) covers(p *v1.Proxy, now time.Time) bool {
	switch {
	case w == nil || p == nil || p.Metadata.UID != w.updateResult.Metadata.UID:
		return false
	case w.phase == v1.PhaseDeleting:
		return p.Status.Phase != v1.PhaseDeleting
	default:
		return now.Sub(w.at) < replaceGrace && !showsReplace(p.Status) && sameInstance(p.Status, w.updateResult.Status)
	}
}

// showsReplace reports whether a status is consistent with an accepted replace.
func showsReplace(s v1.ProxyStatus) bool {
	_, pending := s.Condition(v1.ConditionReplacementPending)
	return pending || !s.Serving()
}

// sameInstance allows for providers that reuse IDs or report no creation time.
func sameInstance(a, b v1.ProxyStatus) bool {
	return a.ProviderID == b.ProviderID && a.InstanceCreatedAt.Equal(b.InstanceCreatedAt) &&
		(!a.InstanceCreatedAt.IsZero() || a.Since.Equal(b.Since))
}

// replaceOutstanding reports whether a timeline has a replace request that has not started.
func replaceOutstanding(timeline []v1.Event) bool {
	for _, e := range slices.Backward(timeline) {
		if e.Phase != v1.PhaseRunning && e.Phase != v1.PhaseBlocked {
			return false
		}
		if e.Reason == v1.ReasonReplaceRequested {
			return true
		}
	}
	return false
}

// withPhase returns p in a phase that has no address.
func withPhase(p v1.Proxy, phase v1.Phase) v1.Proxy {
	p.Status.Phase = phase
	p.Status.IP = ""
	return p
}
