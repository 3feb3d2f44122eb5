package up

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	checkact "github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/internal/fleet/schedules"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

// scriptedChecks returns a check with each message in turn, and then cancels the watch. "" is a check
// without a problem, "old" one from before the start, and "error" an error.
type scriptedChecks struct {
	messages []string
	cancel   context.CancelFunc
}

func (s *scriptedChecks) RunSweep(ctx context.Context, _ schedules.Schedule, _, result any) error {
	_, err := s.LastResult(ctx, "", result)
	return err
}

func (s *scriptedChecks) LastResult(_ context.Context, _ string, result any) (time.Time, error) {
	message, at := s.messages[0], time.Now()
	if s.messages = s.messages[1:]; len(s.messages) == 0 {
		s.cancel()
	}
	switch message {
	case "error":
		return at, errors.New("unavailable")
	case "old":
		at = at.Add(-time.Hour)
	}
	*result.(*providercheck.Result) = providercheck.Result{At: at, Providers: []checkact.Result{{
		Provider: "gcp", Targets: []providers.TargetStatus{
			{Target: "zones/a", Message: "down"}, {Target: "sourceRanges", Ready: message == "", Message: message},
		},
	}}}
	return at, nil
}

func TestWatchFirewalls_PrintsEachChangeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var out strings.Builder
		(&Fleet{out: &out}).watchFirewalls(ctx, &scriptedChecks{
			[]string{"error", "old", "", "unknown (port 1)", "error", "unknown (port 2)", "old", "cut off", "", ""}, cancel,
		})
		require.Equal(t, "warning: provider gcp: unknown (port 1)\nwarning: provider gcp: cut off\n"+
			"provider gcp: the problem with sourceRanges has ended\n", out.String())
	})
}
