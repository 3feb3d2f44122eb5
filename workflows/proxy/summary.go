package proxy

import (
	"cmp"
	"encoding/json"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
)

// A read that finds a stopped instance, or a create that has failed late, is a successful activity, which Temporal's
// Web UI shows in green. So the summaries of the steps that follow say what has happened. A replay does not compare
// summaries, so none of this needs a version.

// maxCause is the size of a backend's text in a summary, as JSON. It keeps an encrypted summary below the 400 bytes of
// Temporal's limit.userMetadataSummarySize.
const maxCause = 140

// withCause returns the summary of a step, with what has gone wrong with the instance.
func (s State) withCause(step string) string {
	switch {
	case s.Deleting:
		return step
	case s.LastObserved.CreateFailed && s.hasFailure(v1.FailedCreate):
		return step + "; the create failed late (" + s.Status.Failure.Reason + ")"
	case s.hasFailure(v1.FailedRun):
		return step + "; the instance has stopped: " + quoteCause(s.Status.Failure.Message)
	case s.hasStopped():
		return step + "; the instance has stopped: " + quoteCause(cmp.Or(s.LastObserved.Reason, string(s.LastObserved.State)))
	default:
		return step
	}
}

// hasStopped leaves out an instance that is stopping because this workflow has deleted it.
func (s State) hasStopped() bool {
	state := s.LastObserved.State
	isUp := state == "" || state == providers.StateRunning || state == providers.StateProvisioning
	return !isUp && s.DeleteAcceptedAt.IsZero()
}

func quoteCause(text string) string {
	for limit := maxCause; ; limit = limit * 3 / 4 {
		quoted := plaintext.CodeSpan(plaintext.Truncate(text, limit))
		encoded, _ := json.Marshal(quoted) // cannot fail
		if len(encoded) <= maxCause {
			return quoted
		}
	}
}
