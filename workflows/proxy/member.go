package proxy

import (
	"strings"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// validatePool checks the owner in a new Proxy's input.
func validatePool(pool, name string) error {
	if namedAfterPool := v1.IsName(pool) && strings.HasPrefix(name, pool+"-"); pool == "" || namedAfterPool {
		return nil
	}
	return &v1.FieldError{
		Field: "pool", Value: plaintext.Truncate(pool, maxReasonLen),
		Problem: "is set only by a Pool, on its members; remove it",
	}
}

// isMember reports whether a Pool owns the proxy.
func (s State) isMember() bool { return s.Pool != "" }

// leavesSecretsToPool reports whether an apply must not re-read the secrets. A Pool applies a label
// to all of its members at once. If a secret had changed just before, each would replace its instance,
// outside the Pool's budget. A member still reads them before any create, and when a reference changes.
func (e *entity) leavesSecretsToPool(ctx workflow.Context) bool {
	return e.state.isMember() && e.memberSecrets.Applies(ctx, "member-secrets")
}

// retire leaves an automatic replacement to the member's Pool, which first adds another member.
func (e *entity) retire(ctx workflow.Context, reason string) {
	if _, retiring := e.state.Status.Condition(v1.ConditionRetiring); retiring {
		return
	}
	e.state.Status.SetCondition(workflow.Now(ctx), v1.Condition{
		Type: v1.ConditionRetiring, Status: v1.ConditionTrue, Reason: v1.ReasonReplaceRequested,
		Message: plaintext.Truncate(reason, maxMessageLen),
	})
	e.dirty = true
	e.addEvent(ctx, v1.ConditionRetiring, "", reason)
}

// awaitsPort reports whether r is a health round's finding that there is no probe target, about a
// member that is not ready until its first probe has also found its port open.
func (s State) awaitsPort(r HealthReport) bool {
	return s.isMember() && s.Status.AwaitingProbe && r.Reason == v1.ReasonNoTarget && !r.PortOpen
}
