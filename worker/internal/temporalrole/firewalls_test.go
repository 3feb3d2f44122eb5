package temporalrole

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/taskqueue/v1"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/egressfleet/egressfleet/activities/health"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestPollingHosts_CountsEachActiveMachineOnce(t *testing.T) {
	t.Parallel()
	poller := func(identity string, age time.Duration) *taskqueue.PollerInfo {
		return &taskqueue.PollerInfo{Identity: identity, LastAccessTime: timestamppb.New(time.Unix(1e9, 0).Add(-age))}
	}
	pollers := []*taskqueue.PollerInfo{
		poller("7@b@", time.Minute), poller("8@a@", 0), poller("9@a@queue", 0), poller("1@stopped@", 3*time.Minute),
		poller("custom", 0),
	}
	require.Equal(t, []string{"a", "b"}, pollingHosts(pollers, time.Hour))
	require.Empty(t, pollingHosts(pollers, time.Minute), "b may be the worker that a has replaced")
}

func TestRunOnChange_RunsUntilItSucceedsAfterEachChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var state atomic.Bool
		var runs atomic.Int32
		go runOnChange(t.Context(), state.Load, func() error {
			if runs.Add(1) == 1 {
				return errors.New("another run is in progress")
			}
			return nil
		})
		runsAfter := func(next bool) int {
			state.Store(next)
			<-time.After(time.Minute)
			return int(runs.Load())
		}
		require.Equal(t, 0, runsAfter(false))
		require.Equal(t, 2, runsAfter(true))
		require.Equal(t, 2, runsAfter(true))
		require.Equal(t, 3, runsAfter(false))
	})
}

func TestFirewallAwareFleet_KeepsAnUnreachableProxyWhileTheFirewallIsBehind(t *testing.T) {
	t.Parallel()
	// The fleet has no client, so a request would panic.
	var fleet health.Fleet = firewallAwareFleet{behind: func(provider string) bool { return provider == "gcp" }}
	requested, err := fleet.Replace(t.Context(), health.Failing{Provider: "gcp", Reason: v1.ReasonUnreachable}, "", "")
	require.NoError(t, err)
	require.False(t, requested)
}
