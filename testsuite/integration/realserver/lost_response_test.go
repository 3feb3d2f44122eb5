package realserver

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/egressfleet/egressfleet/api/fleet"
)

// lossyClient returns a client that loses every update response. hooks wraps calls by method
// name.
func (fx *fixture) lossyClient(hooks map[string]func(call func() error)) *fleet.Client {
	fx.t.Helper()
	c := dialWithHook(fx.t, fx.namespace, fx.keys, func(method string, _ any, call func() error) (err error) {
		name := method[strings.LastIndex(method, "/")+1:]
		invoke := func() error {
			err = call()
			return err
		}
		if hook, ok := hooks[name]; ok {
			hook(invoke)
		} else {
			_ = invoke()
		}
		if name == "UpdateWorkflowExecution" {
			return status.Error(codes.DeadlineExceeded, "response lost")
		}
		return err
	})
	return fleet.New(c, "test")
}

// The workflow closes before the client recovers, which must not be reported as NotFound.
func TestDelete_SucceedsWhenResponseIsLost(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	uid := fx.get().Metadata.UID
	lossy := fx.lossyClient(map[string]func(func() error){"UpdateWorkflowExecution": func(call func() error) {
		require.NoError(t, call())
		fx.awaitDeleted()
	}})
	p, err := lossy.Delete(t.Context(), "default", fx.name, "done at once", fleet.Request{})
	require.NoError(t, err)
	require.Equal(t, uid, p.Metadata.UID)
	require.NotZero(t, p.Status.Phase)
	_, err = fx.Delete(t.Context(), "default", fx.name, "once more", fleet.Request{})
	require.ErrorIs(t, err, fleet.ErrNotFound)
}

// Another client deletes the proxy just before the fallback signal.
func TestDelete_SucceedsWhenProxyClosesBeforeSignal(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	lossy := fx.lossyClient(map[string]func(func() error){
		"UpdateWorkflowExecution": func(func() error) {},
		"SignalWorkflowExecution": func(call func() error) {
			fx.deleteAndVerify()
			require.Error(t, call(), "the workflow has closed")
		},
	})
	p, err := lossy.Delete(t.Context(), "default", fx.name, "twice", fleet.Request{})
	require.NoError(t, err)
	require.Equal(t, fx.name, p.Metadata.Name)
}

func TestDelete_NotFoundWhenUpdateNeverArrived(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	lossy := fx.lossyClient(map[string]func(func() error){
		"UpdateWorkflowExecution": func(func() error) { fx.deleteAndVerify() },
	})
	_, err := lossy.Delete(t.Context(), "default", fx.name, "late", fleet.Request{})
	require.ErrorIs(t, err, fleet.ErrNotFound)
}
