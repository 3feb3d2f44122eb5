package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestProcess_StopsInReverseOrder(t *testing.T) {
	t.Parallel()
	var order []string
	p := New(slog.New(slog.DiscardHandler), nil)
	for _, name := range []string{"metrics", "temporal", "worker"} {
		p.OnStop(UntilExit, func() error {
			order = append(order, name)
			return errors.New(name + " failed")
		})
	}
	p.ReadyWhen(func() bool { return true })
	require.True(t, p.Ready())
	wasReady := true
	p.OnDrain(func() {
		order = append(order, "api")
		wasReady = p.Ready()
	})
	err := p.stop()
	require.False(t, wasReady, "readiness fails first")
	require.Equal(t, []string{"api", "worker", "temporal", "metrics"}, order)
	require.ErrorContains(t, err, "worker failed")
	require.ErrorContains(t, err, "metrics failed")
}

func TestProcess_FailsWhenComponentExits(t *testing.T) {
	t.Parallel()
	p := New(slog.New(slog.DiscardHandler), nil)
	p.Serve(t.Context(), "API", UntilExit, func(context.Context) error { return errors.New("socket closed") })
	err := <-p.failed
	require.ErrorContains(t, err, "API: stopped unexpectedly")
	require.ErrorContains(t, err, "socket closed")
	require.NoError(t, p.stop(), "the error is reported only once")
}

func TestProcess_StopWaitsForComponent(t *testing.T) {
	t.Parallel()
	p := New(slog.New(slog.DiscardHandler), nil)
	ended := false
	p.Serve(t.Context(), "API", UntilExit, func(ctx context.Context) error {
		<-ctx.Done()
		ended = true
		return errors.New("a request was cut off")
	})
	require.ErrorContains(t, p.stop(), "API: a request was cut off")
	require.True(t, ended)
	require.Empty(t, p.failed)
}
