package summary

import (
	"cmp"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Cause returns the condition that explains a proxy's phase, which is Deleting or else Provisioned.
//
// That condition says only what the last round did. After a create that failed late, its reason is CreateFailed
// whatever the error was, and during the next attempt it shows no error at all. So while the proxy has a Failure that
// the condition would hide, the result has the Failure's reason and time, and begins with its message.
func Cause(s v1.ProxyStatus) (c v1.Condition, ok bool) {
	c, ok = s.Condition(v1.ConditionDeleting)
	if !ok || c.Status != v1.ConditionTrue {
		c, ok = s.Condition(v1.ConditionProvisioned)
	}
	f := s.Failure
	if !ok || f == nil || !hidesFailure(s, c) {
		return c, ok
	}

	if !strings.Contains(c.Message, f.Message) {
		c.Message = f.Message + "; " + c.Message
	}
	if c.Reason != v1.ReasonStuckDeleting { // which is the more urgent reason
		c.Reason = f.Reason
		c.LastTransitionTime = f.Since
	}
	return c, true
}

// hidesFailure reports whether c describes a step of the attempts that s.Failure is about.
func hidesFailure(s v1.ProxyStatus, c v1.Condition) bool {
	var steps []string
	switch s.Failure.Operation {
	case v1.FailedCreate:
		steps = []string{v1.ReasonCreateFailed, v1.ReasonReplacing, v1.ReasonProvisioning}
	case v1.FailedRun:
		steps = []string{v1.ReasonProvisioning}
	case v1.FailedDelete:
		steps = []string{
			v1.ReasonInProgress, v1.ReasonStuckDeleting,
			v1.ReasonReplacing, v1.ReasonInstanceStopped, v1.ReasonInstanceTerminated, v1.ReasonCreateFailed,
		}
	}
	return slices.Contains(steps, c.Reason)
}

// PoolCause returns a Pool's condition, with the cause of its members' failed creates in place of the reason
// CreateFailed. Like the Pool's conditions, it takes the first entry that fails.
func PoolCause(s v1.PoolStatus, c v1.Condition) v1.Condition {
	if c.Reason != v1.ReasonCreateFailed {
		return c
	}
	for _, entry := range s.Spread {
		if entry.Reason == v1.ReasonCreateFailed {
			c.Reason = cmp.Or(entry.Cause, c.Reason) // a worker of 0.8.0 sets no cause
			break
		}
	}
	return c
}
