package pool

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/log"
	sdktest "go.temporal.io/sdk/testsuite"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities/members"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/planner"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
	"github.com/egressfleet/egressfleet/workflows/internal/resource"
)

// settle is how long a member takes to become ready, and to go.
const settle = 10 * time.Second

// A member with brokenPort gets no instance.
const brokenPort = 666

// fixture runs one Pool in the SDK's time-skipping test environment. It stands in for both
// activities inside the workflow, so that a watch can wait in skipped time.
type fixture struct {
	*sdktest.TestWorkflowEnvironment
	t       *testing.T
	spec    v1.PoolSpec
	proxies map[string]*v1.Proxy
	secrets members.Secrets
	// fallbackSecrets are the result for any FallbackRefs.
	fallbackSecrets members.Secrets

	listingDown    bool
	watchHangs     bool // as if its worker had died
	deletesHang    bool
	watchFailures  int
	changeFailures int

	watches []members.WatchInput
	changes []members.ChangeInput
	memos   []v1.Pool
	created int
	pending int // callbacks that have not run

	summaries []string // of activities and side effects
}

func newFixture(t *testing.T, replicas int) *fixture {
	t.Helper()
	t.Parallel()
	f := &fixture{t: t, proxies: map[string]*v1.Proxy{}, spec: v1.PoolSpec{
		Replicas: &replicas, Template: v1.PoolTemplate{Spec: v1.ProxySpec{Provider: "a", Port: 3128}},
	}}
	f.newRun(start)
	return f
}

// newRun replaces the test environment, which can execute only one run.
func (f *fixture) newRun(at time.Time) {
	f.TestWorkflowEnvironment = workflowenv.New(func(s *sdktest.WorkflowTestSuite) {
		s.SetLogger(log.NewStructuredLogger(slog.New(slog.DiscardHandler)))
	})
	f.SetStartTime(at)
	f.SetStartWorkflowOptions(client.StartWorkflowOptions{ID: WorkflowID("default", "shop")})
	f.SetWorkerOptions(workflowenv.Options(worker.Options{Interceptors: []interceptor.WorkerInterceptor{&stubs{f: f}}}))
	f.RegisterWorkflowWithOptions(Run, workflow.RegisterOptions{Name: WorkflowType})
}

// at schedules do after d of workflow time. The run must not end before.
func (f *fixture) at(d time.Duration, do func()) {
	f.pending++
	f.RegisterDelayedCallback(func() { f.pending--; do() }, d)
}

func (f *fixture) execute(in Input) error {
	f.t.Helper()
	f.ExecuteWorkflow(WorkflowType, in)
	require.Zero(f.t, f.pending, "the run ended early: %v", f.GetWorkflowError())
	return f.GetWorkflowError()
}

// runAndDelete deletes the Pool after d, and requires that it closes without members.
func (f *fixture) runAndDelete(d time.Duration) {
	f.t.Helper()
	f.at(d, func() { f.SignalWorkflow(SignalDelete, nil) })
	require.NoError(f.t, f.execute(Input{Spec: f.spec}))
	require.Empty(f.t, f.proxies)
}

// runUntilContinued returns the input of the next run, and prepares for it.
func (f *fixture) runUntilContinued(in Input) (next Input) {
	f.t.Helper()
	var continued *workflow.ContinueAsNewError
	require.ErrorAs(f.t, f.execute(in), &continued)
	require.NoError(f.t, converter.GetDefaultDataConverter().FromPayloads(continued.Input, &next))
	f.newRun(f.Now())
	return next
}

// update sends an update, and passes its result or rejection to then.
func (f *fixture) update(name, id string, arg resource.Request, then func(v1.Pool, error)) {
	f.pending++
	f.UpdateWorkflow(name, id, &sdktest.TestUpdateCallback{
		OnAccept: func() {},
		OnReject: func(err error) { f.pending--; then(v1.Pool{}, err) },
		OnComplete: func(result any, err error) {
			updateResult, _ := result.(UpdateResult)
			f.pending--
			then(updateResult.Pool, err)
		},
	}, arg)
}

// send sends an update that must be accepted.
func (f *fixture) send(name string, arg resource.Request) {
	f.update(name, fmt.Sprint(name, f.Now()), arg, func(_ v1.Pool, err error) { require.NoError(f.t, err) })
}

func query[T v1.PoolStatus | []v1.PoolEvent](f *fixture, name string) (out T) {
	f.t.Helper()
	v, err := f.QueryWorkflow(name)
	require.NoError(f.t, err)
	require.NoError(f.t, v.Get(&out))
	return out
}

func (f *fixture) status() v1.PoolStatus { return query[v1.PoolStatus](f, QueryStatus) }

func (f *fixture) condition(kind string) v1.Condition {
	c, _ := f.status().Condition(kind)
	return c
}

func (f *fixture) timeline() (reasons []string) {
	for _, e := range query[[]v1.PoolEvent](f, QueryTimeline) {
		reasons = append(reasons, e.Reason)
	}
	return reasons
}

// addMember starts a member, which is not ready yet.
func (f *fixture) addMember(name string, spec v1.ProxySpec) *v1.Proxy {
	f.created++
	f.proxies[name] = &v1.Proxy{
		Metadata: v1.Metadata{Name: name, UID: "uid-" + name}, Spec: spec,
		Status: v1.ProxyStatus{Phase: v1.PhaseProvisioning, IP: fmt.Sprint("exit-", f.created)},
	}
	return f.proxies[name]
}

func (f *fixture) poll(in members.WatchInput, now time.Time) (out members.WatchResult) {
	out.Secrets, out.ListingDown = f.secrets, f.listingDown
	if in.FallbackRefs != (members.SecretRefs{}) {
		out.FallbackSecrets = f.fallbackSecrets
	}
	for _, name := range workflow.DeterministicKeys(in.Known) {
		if f.proxies[name] == nil {
			out.Gone = append(out.Gone, name)
		}
	}
	var all []*v1.Proxy
	for _, name := range workflow.DeterministicKeys(f.proxies) {
		all = append(all, f.proxies[name])
		digest, known := in.Known[name]
		if r := planner.ReportOf(*f.proxies[name], now); r.Digest() != digest && (known || !f.listingDown) {
			out.Reports = append(out.Reports, r)
		}
	}
	out.Places = planner.PlacesOf(slices.Values(all))
	return out
}

func (f *fixture) watch(ctx workflow.Context, in members.WatchInput) (out members.WatchResult, err error) {
	if f.watches = append(f.watches, in); f.watchFailures > 0 {
		f.watchFailures--
		return out, errors.New("unavailable")
	}
	if f.watchHangs {
		return out, workflow.Await(ctx, func() bool { return false })
	}
	changed := func() bool {
		out = f.poll(in, workflow.Now(ctx))
		secretsChanged := out.Secrets != in.Secrets || out.FallbackSecrets != in.FallbackSecrets
		return len(out.Reports)+len(out.Gone) > 0 || secretsChanged || out.ListingDown != in.ListingDown
	}
	if !changed() && in.Within > 0 {
		_, err = workflow.AwaitWithTimeout(ctx, in.Within, changed)
	}
	return out, err
}

func (f *fixture) change(ctx workflow.Context, in members.ChangeInput) (out members.ChangeResult, _ error) {
	if f.changes = append(f.changes, in); f.changeFailures > 0 {
		f.changeFailures--
		return out, errors.New("unavailable")
	}
	var started []*v1.Proxy
	for _, a := range slices.Concat(in.Create, in.Apply) {
		p := f.proxies[a.Name]
		if p == nil {
			p = f.addMember(a.Name, in.Template.MemberSpec(in.Entries[a.Entry]))
			started, out.UIDs = append(started, p), append(out.UIDs, p.Metadata.UID)
		}
		p.Metadata.Labels = in.Template.Labels
	}
	for _, r := range in.Delete {
		if r.UID != f.proxies[r.Name].Metadata.UID {
			panic("a delete names the wrong UID")
		}
		f.proxies[r.Name].Status.Phase = v1.PhaseDeleting
	}
	_ = workflow.Sleep(ctx, time.Second)
	workflow.Go(ctx, func(ctx workflow.Context) {
		_ = workflow.Sleep(ctx, settle-time.Second)
		for _, p := range started {
			switch {
			case p.Status.Phase == v1.PhaseDeleting:
			case p.Spec.Port == brokenPort:
				p.Status.SetCondition(start, v1.Condition{Type: v1.ConditionProvisioned, Reason: v1.ReasonPermanentError})
			default:
				p.Status.Phase = v1.PhaseRunning
			}
		}
		for _, r := range in.Delete {
			if !f.deletesHang || in.SkipCleanup {
				delete(f.proxies, r.Name)
			}
		}
	})
	return out, nil
}

// stubs routes the workflow's activities to the fixture.
type stubs struct {
	interceptor.WorkerInterceptorBase
	interceptor.WorkflowInboundInterceptorBase
	f *fixture
}

func (s *stubs) InterceptWorkflow(
	_ workflow.Context, next interceptor.WorkflowInboundInterceptor,
) interceptor.WorkflowInboundInterceptor {
	s.Next = next
	return s
}

func (s *stubs) Init(outbound interceptor.WorkflowOutboundInterceptor) error {
	return s.Next.Init(&stubCalls{interceptor.WorkflowOutboundInterceptorBase{Next: outbound}, s.f})
}

type stubCalls struct {
	interceptor.WorkflowOutboundInterceptorBase
	f *fixture
}

func (s *stubCalls) UpsertMemo(_ workflow.Context, memo map[string]any) error {
	s.f.memos = append(s.f.memos, memo[MemoPool].(v1.Pool))
	return nil
}

func (s *stubCalls) ExecuteActivity(ctx workflow.Context, _ string, args ...any) workflow.Future {
	s.f.summaries = append(s.f.summaries, workflow.GetActivityOptions(ctx).Summary)
	future, result := workflow.NewFuture(ctx)
	workflow.Go(ctx, func(ctx workflow.Context) {
		switch in := args[0].(type) {
		case members.WatchInput:
			if workflow.GetActivityOptions(ctx).StartToCloseTimeout <= in.Hold {
				panic("the watch would time out while it polls")
			}
			result.Set(s.f.watch(ctx, in))
		case members.ChangeInput:
			result.Set(s.f.change(ctx, in))
		}
	})
	return future
}

func (s *stubCalls) SideEffectWithOptions(
	ctx workflow.Context, options workflow.SideEffectOptions, f func(workflow.Context) any,
) converter.EncodedValue {
	s.f.summaries = append(s.f.summaries, options.Summary)
	return s.Next.SideEffectWithOptions(ctx, options, f)
}
