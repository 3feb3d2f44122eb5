package temporalrole

import (
	"testing"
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
	require.Equal(t, []string{"a", "b"}, pollingHosts([]*taskqueue.PollerInfo{
		poller("7@b@", time.Minute), poller("8@a@", 0), poller("9@a@queue", 0), poller("1@stopped@", 3*time.Minute),
		poller("custom", 0),
	}))
}

func TestFirewallAwareFleet_KeepsAnUnreachableProxyWhileTheFirewallIsBehind(t *testing.T) {
	t.Parallel()
	// The fleet has no client, so a request would panic.
	var fleet health.Fleet = firewallAwareFleet{behind: func(provider string) bool { return provider == "gcp" }}
	requested, err := fleet.Replace(t.Context(), health.Failing{Provider: "gcp", Reason: v1.ReasonUnreachable}, "", "")
	require.NoError(t, err)
	require.False(t, requested)
	require.Implements(t, (*health.ProxyLister)(nil), fleet)
	require.Implements(t, (*health.ProxyChecker)(nil), fleet)
}
