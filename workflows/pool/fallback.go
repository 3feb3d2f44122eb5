package pool

import (
	"encoding/json"
	"reflect"

	"github.com/egressfleet/egressfleet/activities/members"
	"github.com/egressfleet/egressfleet/internal/planner"
)

// maxFallbackSize bounds State.Fallback as JSON. The state must fit into Temporal's payload limit of
// 2 MiB, of which the spec may take 900 KiB and the planner 800 KiB.
const maxFallbackSize = 256 << 10

// keepAsFallback makes the current spec the fallback. The planner cannot hold it, because its state is
// written to the history with every plan.
//
// The fallback exists only in the workflow's state. A Pool that is terminated and applied again during a rollout
// therefore has none until a member of the new template is established.
func (s *State) keepAsFallback() {
	s.Fallback = nil
	if raw, err := json.Marshal(s.Spec); err == nil && len(raw) <= maxFallbackSize {
		s.Fallback = new(s.Spec)
	}
}

// fallbackRefs returns the secrets of the fallback, unless they are those of the spec and are read anyway.
func (s *State) fallbackRefs() members.SecretRefs {
	if s.Fallback == nil || s.Deletion != nil || s.fallbackSharesSecrets() {
		return members.SecretRefs{}
	}
	return secretRefsOf(*s.Fallback)
}

func (s *State) fallbackSharesSecrets() bool {
	return reflect.DeepEqual(secretRefsOf(*s.Fallback), secretRefsOf(s.Spec))
}

// fallbackTarget returns the planner.Target.Fallback.
func (s *State) fallbackTarget() *planner.Target {
	if s.Fallback == nil || s.Deletion != nil {
		return nil
	}
	refs := secretRefsOf(*s.Fallback)
	secrets := s.FallbackSecrets
	if s.fallbackSharesSecrets() {
		secrets = s.Secrets
	}
	if refs != (members.SecretRefs{}) && secrets == (members.Secrets{}) {
		secrets.Error = "the watch ran on a worker of an earlier release, which does not read these secrets"
	}
	return &planner.Target{Spec: *s.Fallback, Content: contentHasher(refs, secrets), SecretError: secrets.Error}
}
