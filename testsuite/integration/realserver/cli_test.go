package realserver

import (
	"context"
	"errors"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func TestTemporalCLI_ManagesProxy(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	fx.cli("start", "--type", proxy.WorkflowType, "--task-queue", fx.queue,
		"--input", `{"spec":{"provider":"fake","port":3128,"placement":{"zone":"a"}}}`)
	fx.awaitRunning()
	require.Equal(t, "a", fx.get().Spec.Placement.Zone)
	fx.cli("update", "execute", "--name", proxy.UpdateHold)
	require.True(t, fx.get().Status.Held)
	fx.cli("signal", "--name", proxy.SignalDelete)
	fx.awaitDeleted()
}

func TestTemporalCLI_CancelDeletesProxy(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	fx.cli("cancel")
	fx.awaitDeleted()
}

func TestTemporalCLI_InvalidInputNamesField(t *testing.T) {
	for name, in := range map[string]struct{ input, field string }{
		"no port":       {`{"spec":{"provider":"fake"}}`, "spec.port"},
		"a wrong type":  {`{"spec":{"provider":"fake","port":"x"}}`, "port"},
		"not an object": {`[]`, "array"},
		"a typo":        {`{"spec":{"provider":"fake","port":1,"placment":{}}}`, "placment"},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t, fastTiming())
			fx.startWorker()
			fx.cli("start", "--type", proxy.WorkflowType, "--task-queue", fx.queue, "--input", in.input)
			ctx, cancel := context.WithTimeout(t.Context(), waitFor)
			defer cancel()
			err := fx.temporal.GetWorkflow(ctx, fx.id(), "").Get(ctx, nil)
			app, ok := errors.AsType[*temporal.ApplicationError](err)
			require.True(t, ok, err)
			require.Contains(t, app.Message(), in.field)
			require.True(t, app.NonRetryable())
		})
	}
}

// cli runs `temporal workflow` on the fixture's proxy.
func (fx *fixture) cli(args ...string) {
	fx.t.Helper()
	args = append([]string{"workflow"}, args...)
	args = append(args, "--workflow-id", fx.id(), "--address", server.Address)
	out, err := exec.CommandContext(fx.t.Context(), server.CLI, args...).CombinedOutput()
	require.NoError(fx.t, err, string(out))
}
