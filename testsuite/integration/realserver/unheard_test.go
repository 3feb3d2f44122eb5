package realserver

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/egressfleet/egressfleet/starter/fleet"
)

// deaf is a client that never hears the answer to an update: the server that has it falls
// silent. What happens around its calls is told by their names.
func (l *lab) deaf(around map[string]func(call func() error)) *fleet.Client {
	l.t.Helper()
	c := between(l.t, l.space, l.keys, func(method string, _ any, call func() error) (err error) {
		name := method[strings.LastIndex(method, "/")+1:]
		through := func() error {
			err = call()
			return err
		}
		if do, is := around[name]; is {
			do(through)
		} else {
			_ = through()
		}
		if name == "UpdateWorkflowExecution" {
			return status.Error(codes.DeadlineExceeded, "nothing was heard")
		}
		return err
	})
	return fleet.New(c, "test")
}

// A delete may be done before anybody hears that it was taken: the one who asked for it is
// told so, and not that there is no such proxy.
func TestADeleteThatIsDoneBeforeItsAnswerIsHeardIsAnswered(t *testing.T) {
	l := newLab(t, quick())
	l.born()
	uid := l.get().Metadata.UID
	deaf := l.deaf(map[string]func(func() error){"UpdateWorkflowExecution": func(call func() error) {
		require.NoError(t, call())
		l.closed()
	}})
	p, err := deaf.Delete(t.Context(), "default", l.name, "done at once", fleet.Request{})
	require.NoError(t, err)
	require.Equal(t, uid, p.Metadata.UID)
	require.NotZero(t, p.Status.Phase)
	_, err = l.Delete(t.Context(), "default", l.name, "once more", fleet.Request{})
	require.ErrorIs(t, err, fleet.ErrNotFound)
}

// What somebody else deletes while the wish is left with the server is as it was wished.
func TestAProxyThatEndsWhileADeleteIsLeftIsDeleted(t *testing.T) {
	l := newLab(t, quick())
	l.born()
	deaf := l.deaf(map[string]func(func() error){
		"UpdateWorkflowExecution": func(func() error) {},
		"SignalWorkflowExecution": func(call func() error) {
			l.deleted()
			require.Error(t, call(), "there is nothing to leave it with")
		},
	})
	p, err := deaf.Delete(t.Context(), "default", l.name, "twice", fleet.Request{})
	require.NoError(t, err)
	require.Equal(t, l.name, p.Metadata.Name)
}

// Without an answer of its own, a delete of what has ended meanwhile finds nothing.
func TestADeleteThatNobodyTookFindsNothing(t *testing.T) {
	l := newLab(t, quick())
	l.born()
	deaf := l.deaf(map[string]func(func() error){"UpdateWorkflowExecution": func(func() error) { l.deleted() }})
	_, err := deaf.Delete(t.Context(), "default", l.name, "late", fleet.Request{})
	require.ErrorIs(t, err, fleet.ErrNotFound)
}
