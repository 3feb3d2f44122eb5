package realserver

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/egressfleet/egressfleet/internal/fleet"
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

func TestPool_RotatesAcrossRestartWhileVisibilityIsThrottled(t *testing.T) {
	p := newPoolFixture(t, 2)
	var calls atomic.Int64
	stop := p.startThrottled(&calls)
	p.applyPool()
	p.awaitComplete()
	p.portsClosed.Store(true) // holds the rotation at its first new member
	p.rotate("rotate")
	require.Eventually(t, func() bool { return len(p.backend.Instances()) == 3 }, waitFor, tick)
	stop()

	calls.Store(0)
	p.portsClosed.Store(false)
	p.startThrottled(&calls)
	require.Equal(t, 2, p.awaitComplete().Status.UpdatedReplicas)
	require.Positive(t, calls.Load())
	require.Equal(t, 4, p.creates())
	require.EqualValues(t, 3, p.peak.Load())
	p.deletePool()
}
