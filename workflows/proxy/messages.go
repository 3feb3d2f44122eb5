package proxy

import (
	"fmt"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// template is the format of a condition message, and its wording in version 8.
//
// A run inherits its conditions from the previous run and upserts the memo only if they
// change. Rewording a message that every round sets would therefore add a command during
// replay, so it needs a new version. The same holds for such text outside the templates, for
// example in overdueSuffix, interpret and setReplacementConditions.
type template struct{ current, version8 string }

var (
	msgCreated = template{
		"instance requested; waiting for it to start",
		"the backend was asked for an instance; watching until it runs with an address",
	}
	msgStarting = template{
		"the instance exists%s; waiting for it to run and get an address",
		"the instance is there%s; watching until it runs with an address",
	}
	msgRunning = template{
		"the instance is running at %s",
		"the instance runs at %s",
	}
	msgDeleteSent = template{
		"deletion requested%s; waiting for it to finish",
		"the backend was asked to remove the instance%s; watching until it is gone",
	}
	msgDeleting = template{
		"the instance is being deleted",
		"the backend is removing the instance; watching until it is gone",
	}
	msgNotFound = template{
		"the instance was not found; checking again to confirm",
		"the backend does not show the instance; looking again before that is believed",
	}
	msgShortLived = template{
		"%d consecutive instances were short-lived%s; " + plaintext.NextAttempt + "%s",
		"%d instances in a row did not stay%s; another one is made at %s",
	}
	msgNoCloudInit = template{
		"%s, but the adopted spec has no cloud-init content; apply the spec again with its cloud-init",
		"%s, and none can be made: of the cloud-init only the digest is known; apply the spec again, with its cloud-init",
	}
	msgBlocked = template{
		plaintext.FixTheSpec + ", or retry; " + plaintext.NextAttempt + "%s",
		"no more calls until the spec or the provider's configuration changes, or a retry is asked for; one look at %s",
	}
	msgPolling = template{
		plaintext.RetryingUntil + "the provider responds",
		"looking again until it answers",
	}
	msgNotProbed = template{
		"the instance has not been probed yet",
		"no probe has looked at this instance yet",
	}
)

func (s *State) format(t template, args ...any) string {
	if s.version8 {
		return fmt.Sprintf(t.version8, args...)
	}
	return fmt.Sprintf(t.current, args...)
}

// message describes the outcome of a round and the next step.
func (s *State) message(p plan, f *failure) string {
	switch {
	case p.Reason == v1.ReasonDraining:
		return s.drainMessage(f)
	case f != nil:
		return f.Text + "; " + s.retryMessage(p)
	case p.Next.kind == kindDone:
		return s.finalMessage(p)
	case p.Reason == v1.ReasonCloudInitUnknown:
		return s.noCloudInitMessage()
	case p.Next.kind == kindPrepare:
		return s.MissingPrerequisite + " is being fetched; the instance is created once it is there"
	default:
		return s.progressMessage(p)
	}
}

func (s *State) progressMessage(p plan) string {
	switch {
	case p.Action == actionCreate:
		return s.format(msgCreated)
	case p.Action == actionDelete:
		return s.format(msgDeleteSent, s.backendReason())
	case p.Next.interval == intervalRecreate && s.BackedOffAttempt == s.Attempt:
		// This text needs no version. The round also moves NextAttemptAt, so it publishes whatever the text is.
		return fmt.Sprintf("the create has failed after it was accepted; %s%s", plaintext.NextAttempt, s.nextAttempt())
	case p.Next.interval == intervalRecreate, p.Reason == v1.ReasonNeverHealthy:
		return s.format(msgShortLived, s.RecentCreates, s.backendReason(), s.nextAttempt())
	case p.Next.kind == kindAfter:
		return s.format(msgNotFound)
	case p.Phase == v1.PhaseRunning:
		return s.format(msgRunning, s.LastObserved.IP)
	case p.Phase == v1.PhaseProvisioning:
		return s.format(msgStarting, s.backendReason())
	default:
		return s.format(msgDeleting)
	}
}

func (s *State) retryMessage(p plan) string {
	switch p.Next.kind {
	case kindPark:
		return s.format(msgBlocked, s.nextAttempt())
	case kindWatch:
		return s.format(msgPolling)
	case kindAfter:
		return "next attempt at " + s.nextAttempt()
	default:
		return "the workflow closes"
	}
}

func (s *State) finalMessage(p plan) string {
	switch {
	case p.Reason == v1.ReasonLeftBehind:
		return s.leftover() + " is left behind (" + s.SkipCleanup +
			"); orphan collection deletes it once the provider is reachable"
	case p.Action == actionDelete:
		return "the provider accepted the deletion, but it could not be verified"
	default:
		return "nothing is left at the backend"
	}
}

func (s *State) noCloudInitMessage() string {
	if s.Status.ProviderID == "" {
		return s.format(msgNoCloudInit, "there is no instance")
	}
	return s.format(msgNoCloudInit, "instance "+s.Status.ProviderID+" has to be replaced"+s.backendReason())
}

// backendReason returns the backend's explanation of the instance state in parentheses, or "".
func (s *State) backendReason() string {
	if s.LastObserved.Reason == "" {
		return ""
	}
	return " (" + plaintext.Truncate(s.LastObserved.Reason, maxDetailLen) + ")"
}

func (s *State) nextAttempt() string { return s.Status.NextAttemptAt.UTC().Format(time.RFC3339) }
