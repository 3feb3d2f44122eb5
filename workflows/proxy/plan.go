package proxy

import v1 "github.com/egressfleet/egressfleet/api/v1"

type action string

const (
	actionNone   action = "none"
	actionCreate action = "create"
	actionDelete action = "delete"
	actionForget action = "forget" // drop the record of an instance that is gone
)

// plan is the outcome of decide: an action, the resulting status, and the wait before the next
// round.
type plan struct {
	Action action
	Phase  v1.Phase
	Reason string
	Next   wait
}

// wait describes how the workflow blocks between rounds. A message can end any wait. The zero
// value is invalid.
type wait struct {
	kind     waitKind
	interval interval
}

type waitKind string

// The function of the same name describes each kind.
const (
	kindAfter      waitKind = "after"
	kindWatch      waitKind = "watch"
	kindPark       waitKind = "park"
	kindPrepare    waitKind = "prepare"
	kindFirstProbe waitKind = "firstProbe"
	kindDone       waitKind = "done"
)

// hasTimer reports whether the wait is a timer rather than an activity.
func (w wait) hasTimer() bool { return w.kind == kindAfter || w.kind == kindPark }

// after waits for a timer.
func after(p interval) wait { return wait{kindAfter, p} }

// watch polls the provider until the instance changes.
func watch(p interval) wait { return wait{kindWatch, p} }

// park waits for a message that may fix a permanent error, with a slow retry as a fallback.
func park(p interval) wait { return wait{kindPark, p} }

// prepare waits for the provider's Prepare, which fetches a prerequisite of Create, such as an
// image. It is a wait because it can take hours, so messages must be able to interrupt it.
func prepare() wait { return wait{kind: kindPrepare} }

// firstProbe waits until a new instance passes a probe.
func firstProbe() wait { return wait{kind: kindFirstProbe} }

// done closes the workflow.
func done() wait { return wait{kind: kindDone} }
