package realserver

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// requireInvalid sends an update as the Temporal CLI does.
func (fx *fixture) requireInvalid(id, name, input, want string) {
	fx.t.Helper()
	handle, err := fx.temporal.UpdateWorkflow(fx.t.Context(), client.UpdateWorkflowOptions{
		WorkflowID: id, UpdateName: name, Args: []any{json.RawMessage(input)},
		WaitForStage: client.WorkflowUpdateStageCompleted,
	})
	require.NoError(fx.t, err)
	var rejection *temporal.ApplicationError
	require.ErrorAs(fx.t, handle.Get(fx.t.Context(), nil), &rejection, name)
	require.Equal(fx.t, proxy.ErrInvalid, rejection.Type())
	require.ErrorContains(fx.t, rejection, want)
}

func TestUpdate_RefusesAnUnknownField(t *testing.T) {
	p := newPoolFixture(t, 0)
	p.start()
	p.applyPool()
	p.apply("apply", spec)
	p.awaitRunning()

	const typo = `{"spec": {"provider": "fake", "port": 3128, "cloudIint": {"inline": "x"}}}`
	const advice = `spec: "cloudIint" is an unknown field; did you mean "cloudInit"?`
	p.requireInvalid(p.id(), "apply", typo, advice)
	p.requireInvalid(p.poolID(), "apply", `{"spec": {"replicas": 0, "template": `+typo+`}}`, "template."+advice)
	p.requireInvalid(p.id(), "apply", `{"spec": {"port": "1"}}`, `"spec.port" has the wrong type; write a whole`)
	for _, name := range []string{"delete", "replace", "retry", "hold", "resume"} {
		p.requireInvalid(p.id(), name, `{"if_uid": "a"}`, `did you mean "ifUID"?`)
	}
	for _, name := range []string{"delete", "scale", "rotate"} {
		p.requireInvalid(p.poolID(), name, `{"if_uid": "a"}`, `did you mean "ifUID"?`)
	}

	require.EqualValues(t, 1, p.get().Metadata.Generation)
	p.deleteAndVerify()
	p.deletePool()
}

func TestSignal_LeavesAnEventIfItCannotBeRead(t *testing.T) {
	p := newPoolFixture(t, 0)
	p.start()
	p.applyPool()
	p.apply("apply", spec)
	p.awaitRunning()

	for _, id := range []string{p.id(), p.poolID()} {
		awaitEvent := func(detail string) {
			require.Eventually(t, func() bool { return strings.Contains(p.invalidSignals(id), detail) }, waitFor, tick, detail)
		}
		signal := func(name, input string) {
			require.NoError(t, p.temporal.SignalWorkflow(t.Context(), id, "", name, json.RawMessage(input)))
		}
		signal("delete", `{"force": "yes"}`)
		awaitEvent(`"force" has the wrong type; write true or false`)
		require.NoError(t, p.temporal.SignalWorkflow(t.Context(), id, "", "delete", []byte("binary")))
		awaitEvent("send a JSON object")
		signal("__temporal_reserved", `{}`)
		signal("replace", `{}`)
		awaitEvent(`"replace" is unknown`)

		signal("delete", `{"forse": true}`)
		awaitEvent(`did you mean "force"?`)
	}
	p.awaitDeleted()
	p.awaitPoolGone()
}

// invalidSignals returns the details of those events in the timeline of a Proxy or a Pool.
func (fx *fixture) invalidSignals(id string) string {
	var events []v1.PoolEvent
	result, err := fx.temporal.QueryWorkflow(fx.t.Context(), id, "", proxy.QueryTimeline)
	if err != nil {
		return ""
	}
	require.NoError(fx.t, result.Get(&events))
	var details strings.Builder
	for _, e := range events {
		if e.Reason == "InvalidSignal" {
			details.WriteString(e.Detail + "\n")
		}
	}
	return details.String()
}
