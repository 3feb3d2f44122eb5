package local

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestRunDetached_AbandonsOnlyHungCalls(t *testing.T) {
	t.Parallel()
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	hang := make(chan struct{})
	t.Cleanup(func() { close(hang) })
	callErr := errors.New("call failed")
	const short, long = time.Nanosecond, time.Minute
	for name, c := range map[string]struct {
		ctx      context.Context
		grace    time.Duration
		call     func() (string, error)
		value    string
		wantText string
	}{
		"returns result":       {t.Context(), short, func() (string, error) { return "a", nil }, "a", ""},
		"returns error":        {t.Context(), short, func() (string, error) { return "", callErr }, "", callErr.Error()},
		"returns within grace": {cancelled, long, func() (string, error) { return "a", callErr }, "a", callErr.Error()},
		"abandons hung call": {
			cancelled, short, func() (string, error) { <-hang; return "a", nil }, "", "the disk is not responding",
		},
	} {
		t.Run(name, func(t *testing.T) {
			value, err := runDetached(c.ctx, c.grace, c.call)
			require.Equal(t, c.value, value)
			if c.wantText == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, c.wantText)
			require.Equal(t, providers.ErrTransient, classify(err))
		})
	}
}

// lateCancelContext reports cancellation from the second call to Err onwards.
type lateCancelContext struct {
	context.Context
	checks *int
}

func (l lateCancelContext) Err() error {
	if *l.checks++; *l.checks == 1 {
		return nil
	}
	return l.Context.Err()
}

func lateContext(t *testing.T) context.Context {
	t.Helper()
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	return lateCancelContext{cancelled, new(int)}
}

// By the time an abandoned Delete resumes, the name may belong to a newer instance.
func TestDelete_RechecksContextAfterLocking(t *testing.T) {
	t.Parallel()
	p, _ := newFaulty(t, nil, linuxRange)
	dir := p.store.dir("proxy-a")
	require.NoError(t, os.MkdirAll(dir, dirMode))
	require.ErrorIs(t, p.delete(lateContext(t), formatID("proxy-a")), context.Canceled)
	require.DirExists(t, dir)
	require.NoError(t, p.delete(t.Context(), formatID("proxy-a")), "the lock must have been released")
	require.NoDirExists(t, dir)
}

func TestCreate_RechecksContextAfterLocking(t *testing.T) {
	t.Parallel()
	p, machine := newFaulty(t, nil, linuxRange)
	err := p.create(lateContext(t), providers.CreateRequest{Name: "proxy-a", UID: "u", Installation: "test", Port: 3128})
	require.ErrorIs(t, err, context.Canceled)
	require.Empty(t, machine.listens)
	require.NoDirExists(t, p.store.dir("proxy-a"))
}
