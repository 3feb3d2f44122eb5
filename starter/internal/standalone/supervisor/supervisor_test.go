package supervisor

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
)

func TestExplain_PrefersTheRootCause(t *testing.T) {
	t.Parallel()
	dead := &child.ExitError{Name: "the worker", Status: "exit status 1", Log: "l", Tail: "  t"}
	step := errors.New("starting the worker: too slow")
	tests := map[string]struct {
		signal bool
		failed error
		want   string
	}{
		"interrupted":                   {signal: true},
		"a process died":                {failed: dead, want: "the worker exited unexpectedly (exit status 1)"},
		"a process died during startup": {signal: true, failed: errors.Join(step, dead), want: dead.Error()},
		"a step failed":                 {failed: step, want: "starting the worker: too slow"},
		"interrupted during startup":    {signal: true, failed: step, want: "interrupted during startup"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if tt.signal {
				cancel()
			}
			err := Explain(ctx, tt.failed)
			if tt.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, tt.want)
		})
	}
}
