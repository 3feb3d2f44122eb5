package realserver

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/workflow/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// startThrottled starts a worker with an empty cache, half of whose Visibility calls are refused.
func (p *poolFixture) startThrottled(calls *atomic.Int64) (stop func()) {
	c := dialWithHook(p.t, p.namespace, nil, func(method string, _ any, call func() error) error {
		if strings.HasSuffix(method, "WorkflowExecutions") && calls.Add(1)%2 == 1 {
			return status.Error(codes.ResourceExhausted, "namespace rate limit exceeded")
		}
		return call()
	})
	p.activities, p.fleet = nil, &faultyFleet{
		Members: fleet.MembersOf(fleet.New(c, "test", fleet.WithTaskQueue(p.queue))), beforeApply: func() {},
	}
	return p.start()
}

// countWaitingMembers returns the number of running members that have nothing to do but poll.
func (p *poolFixture) countWaitingMembers() (n int) {
	for _, member := range p.members() {
		id := proxy.WorkflowID(member.Metadata.Namespace, member.Metadata.Name)
		described, err := p.temporal.DescribeWorkflow(p.t.Context(), id, "")
		if err != nil || member.Status.Phase != v1.PhaseRunning {
			continue
		}
		pending := described.RawResponse.PendingActivities
		isFirstAttempt := func(a *workflow.PendingActivityInfo) bool { return a.Attempt == 1 }
		if len(pending) > 0 && !slices.ContainsFunc(pending, isFirstAttempt) {
			n++
		}
	}
	return n
}

func TestPool_RotatesAcrossRestartWhileVisibilityIsThrottled(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.isolate() // or each scan would read the proxies of other tests, and RenewPools would reach their Pools
	p := poolOn(fx, 2)
	var calls atomic.Int64
	stop := p.startThrottled(&calls)
	p.applyPool()
	p.awaitComplete()
	p.portsClosed.Store(true) // holds the rotation at its first new member
	p.rotate("rotate")
	// A worker that stops drops the tasks that are on their way to it, and Temporal repeats those only after a
	// timeout. The tasks of a member that is starting follow each other closely, so let it finish.
	require.Eventually(t, func() bool { return p.countWaitingMembers() == 3 }, waitFor, tick)
	stop()

	calls.Store(0)
	p.portsClosed.Store(false)
	p.startThrottled(&calls)
	// The real worker does this when it starts, because a Pool's dropped watch times out only after 40 seconds or more.
	require.NoError(t, fleet.MembersOf(p.Client).RenewPools(t.Context()))
	require.Equal(t, 2, p.awaitComplete().Status.UpdatedReplicas)
	require.Positive(t, calls.Load())
	require.Equal(t, 4, p.creates())
	require.EqualValues(t, 3, p.peak.Load())
	p.deletePool()
}
