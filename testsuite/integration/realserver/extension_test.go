package realserver

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// awaitMember returns the first member that meets a condition.
func (p *poolFixture) awaitMember(condition func(v1.Proxy) bool) (member v1.Proxy) {
	p.t.Helper()
	require.Eventually(p.t, func() bool {
		all := p.members()
		i := slices.IndexFunc(all, condition)
		if i >= 0 {
			member = all[i]
		}
		return i >= 0
	}, waitFor, tick)
	return member
}

// retireMember starts a Pool, and returns the draining member after a rotation. Its drain is shorter than an extension.
func (p *poolFixture) retireMember() v1.Proxy {
	p.t.Helper()
	p.spec.Template.Spec.DrainTimeout = "10s"
	p.start()
	p.applyPool()
	p.awaitComplete()
	p.rotate("rotate")
	return p.awaitMember(func(m v1.Proxy) bool { return m.Status.Draining() })
}

// keepExtending extends a member's drain until the test ends, as a gateway does for an event stream.
func (p *poolFixture) keepExtending(member v1.Proxy) {
	ctx := p.t.Context()
	go timing.Every(ctx, 2*time.Second, func() { _ = p.ExtendDrain(ctx, member) })
}

// renewMember makes a member continue as new.
func (p *poolFixture) renewMember(member v1.Proxy) {
	p.t.Helper()
	runID := func() string {
		described, err := p.temporal.DescribeWorkflow(p.t.Context(), memberID(member), "")
		require.NoError(p.t, err)
		return described.WorkflowExecution.RunID
	}
	first := runID()
	require.NoError(p.t, p.Hint(p.t.Context(), member, proxy.Hint{Renew: true}))
	require.Eventually(p.t, func() bool { return runID() != first }, waitFor, tick)
}

func memberID(member v1.Proxy) string {
	return proxy.WorkflowID(member.Metadata.Namespace, member.Metadata.Name)
}

// drainEvents returns the details of a member's events whose reason starts with "Drain", also after it has gone.
func (p *poolFixture) drainEvents(member v1.Proxy) string {
	p.t.Helper()
	result, err := p.temporal.QueryWorkflow(p.t.Context(), memberID(member), "", proxy.QueryTimeline)
	require.NoError(p.t, err)
	var events []v1.Event
	require.NoError(p.t, result.Get(&events))
	var details []string
	for _, e := range events {
		if strings.HasPrefix(e.Reason, "Drain") {
			details = append(details, e.Detail)
		}
	}
	return strings.Join(details, "\n")
}

func TestExtendedDrain_OutlastsItsRunAndEndsByItself(t *testing.T) {
	p := newPoolFixture(t, 1)
	member := p.retireMember()
	require.NoError(t, p.ExtendDrain(t.Context(), member))
	end := p.awaitMember(v1.Proxy.DrainExtended).Status.DrainUntil
	p.renewMember(member)
	p.awaitComplete()

	history := fetchHistory(t, p.temporal, workflow.Execution{ID: memberID(member)})
	require.False(t, history.Events[len(history.Events)-1].EventTime.AsTime().Before(end))
	require.Contains(t, p.drainEvents(member), "no gateway reports a response any more")
	p.replay(memberID(member))
	p.deletePool()
}

func TestExtendedDrain_EndsWhenThePoolIsDeleted(t *testing.T) {
	p := newPoolFixture(t, 1)
	member := p.retireMember()
	p.keepExtending(member)
	p.awaitMember(v1.Proxy.DrainExtended)
	p.write(func(ctx context.Context) (v1.Pool, error) {
		return p.DeletePool(ctx, "default", p.name, v1.Deletion{}, fleet.Request{})
	})
	p.awaitPoolGone()
	require.Contains(t, p.drainEvents(member), "another delete ended the wait")
}

func TestExtendedDrain_EndsWhenThePoolHasNoOtherMember(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.spec.Rollout = v1.Rollout{MaxSurge: "0", MaxUnavailable: "1"}
	member := p.retireMember()
	p.keepExtending(member)
	p.awaitComplete()
	require.Contains(t, p.drainEvents(member), "another delete ended the wait")
	p.deletePool()
}

// During a rolling upgrade, a worker that knows no extensions can take over a member that has one.
func TestOlderWorker_DropsExtension(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.interceptors = []interceptor.WorkerInterceptor{continuedRunsLack("extended-drain-")}
	member := p.retireMember()
	require.NoError(t, p.ExtendDrain(t.Context(), member))
	p.awaitMember(v1.Proxy.DrainExtended)
	p.renewMember(member)
	require.NoError(t, p.ExtendDrain(t.Context(), member))
	p.awaitComplete()
	require.Contains(t, p.drainEvents(member), "spec.drainTimeout has passed")

	p.interceptors = nil // the replay is that of a new worker
	p.replay(memberID(member))
	p.deletePool()
}
