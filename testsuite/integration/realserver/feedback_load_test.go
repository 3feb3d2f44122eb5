package realserver

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/disruption"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/workflows/feedback"
)

// The load spans several runs: the server suggests continue-as-new at 4 MiB of history.
const (
	stormBatches = 120
	stormBans    = 16 // unique bans per batch
	stormNoise   = 230
	stormSenders = 8
	stormProxies = 5
	stormRuns    = 2 // at least
)

// countingFleet is a stub that counts the requests for each proxy.
type countingFleet struct {
	proxies []v1.Proxy
	mu      sync.Mutex
	calls   map[string]int
}

func (p *countingFleet) Proxies(context.Context, string) ([]v1.Proxy, error) { return p.proxies, nil }

func (p *countingFleet) Hold(_ context.Context, a feedbackact.ReportedInstance, _ v1.Hold, _ string) (bool, error) {
	return p.count("hold " + a.Name)
}

func (p *countingFleet) Replace(_ context.Context, a feedbackact.ReportedInstance, _, _ string) (bool, error) {
	return p.count("replace " + a.Name)
}

func (p *countingFleet) count(op string) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls[op]++
	return true, nil
}

func (p *countingFleet) snapshot() map[string]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.calls)
}

func newCountingFleet(provider string, at time.Time) *countingFleet {
	stub := &countingFleet{calls: map[string]int{}}
	for i := range 2 * stormProxies {
		stub.proxies = append(stub.proxies, v1.Proxy{
			Metadata: v1.Metadata{Namespace: "default", Name: fmt.Sprintf("p%d", i), UID: fmt.Sprintf("uid-%d", i)},
			Spec:     v1.ProxySpec{Provider: provider, Port: 3128},
			Status:   v1.ProxyStatus{Phase: v1.PhaseRunning, IP: "192.0.2.1", InstanceCreatedAt: at},
		})
	}
	return stub
}

// stormBatch returns a batch of unique bans, padded with large slow reports.
func stormBatch(stub *countingFleet, n int, at time.Time) feedbackmsg.Batch {
	b := feedbackmsg.Batch{Policy: feedbackmsg.Policy{
		BanFor: time.Hour, Window: time.Hour, Replace: 2, Budget: feedback.MaxBudget,
	}}
	newReport := func(i int) feedbackmsg.Report {
		p := stub.proxies[i%stormProxies]
		return feedbackmsg.Report{
			Provider: p.Spec.Provider, Namespace: "default", Name: p.Metadata.Name, UID: p.Metadata.UID,
			CreatedAt: p.Status.InstanceCreatedAt, At: at,
		}
	}
	for i := range stormBans {
		r := newReport(i)
		r.Kind, r.Domain, r.EgressIP = v1.ReportBanned, fmt.Sprintf("site-%d.example", i), fmt.Sprintf("10.0.%d.%d", n, i)
		b.Reports = append(b.Reports, r)
	}
	for i := range stormNoise {
		r := newReport(i)
		r.Kind, r.Domain = v1.ReportSlow, fmt.Sprintf("%s-%d.example", strings.Repeat("x", 200), i%20)
		b.Reports = append(b.Reports, r)
	}
	return b
}

// Batches that arrive during continue-as-new must be neither lost nor repeated.
func TestFeedback_AppliesEachReportOnceUnderLoad(t *testing.T) {
	fx := newFixture(t, fastTiming())
	at := time.Now().UTC().Truncate(time.Second)
	stub := newCountingFleet(fx.name, at)
	fx.activities = []any{&feedbackact.Activities{Fleet: stub, Disruption: disruption.Size{Percent: 100}}}
	f := fleet.New(fx.temporal, fx.name, fleet.WithTaskQueue(fx.queue))
	fx.startWorker()
	wantBans := map[string]map[string]int64{}
	batches := make(chan feedbackmsg.Batch, stormBatches)
	for n := range stormBatches {
		b := stormBatch(stub, n, at)
		for _, r := range b.Reports[:stormBans] {
			if wantBans[r.Domain] == nil {
				wantBans[r.Domain] = map[string]int64{}
			}
			wantBans[r.Domain][r.EgressIP] = at.Add(time.Hour).Unix()
		}
		batches <- b
	}
	close(batches)
	wantCalls := map[string]int{}
	for _, p := range stub.proxies[:stormProxies] {
		wantCalls["replace "+p.Metadata.Name] = 1
	}
	require.NoError(t, f.SendFeedback(t.Context(), <-batches))
	require.Eventually(t, func() bool { return len(stub.snapshot()) == len(wantCalls) }, waitFor, tick, "first evaluation")

	var senders sync.WaitGroup
	errs := make(chan error, stormBatches)
	for range stormSenders {
		senders.Go(func() {
			for b := range batches {
				errs <- f.SendFeedback(t.Context(), b)
			}
		})
	}
	senders.Wait()
	close(errs)
	for err := range errs {
		require.NoError(t, err)
	}
	var got feedbackmsg.Snapshot
	require.Eventually(t, func() bool {
		bans, err := f.Bans(t.Context(), 0)
		got = bans
		return err == nil && bans.Revision >= stormBatches*stormBans
	}, waitFor, tick, "bans were lost")
	require.Equal(t, wantBans, got.Bans)
	require.EqualValues(t, stormBatches*stormBans, got.Revision, "one revision per ban")
	require.Zero(t, got.Dropped)
	// The next evaluation is in a later run. It must replace one more proxy, and not the earlier
	// ones again.
	last := stormBatch(stub, stormBatches, at)
	for i := range last.Reports {
		p := stub.proxies[stormProxies]
		last.Reports[i].Name, last.Reports[i].UID = p.Metadata.Name, p.Metadata.UID
	}
	require.NoError(t, f.SendFeedback(t.Context(), last))
	wantCalls["replace "+stub.proxies[stormProxies].Metadata.Name] = 1
	require.Eventually(t, func() bool { return len(stub.snapshot()) == len(wantCalls) }, waitFor, tick)
	require.Equal(t, wantCalls, stub.snapshot(), "one action per proxy")
	require.NoError(t, fx.temporal.CancelWorkflow(t.Context(), feedback.WorkflowID(fx.name), ""))
	require.Error(t, fx.temporal.GetWorkflow(t.Context(), feedback.WorkflowID(fx.name), "").Get(t.Context(), nil))
	require.GreaterOrEqual(t, fx.replay(feedback.WorkflowID(fx.name)), stormRuns, "the load must span several runs")
}

func (*countingFleet) FindPool(context.Context, string, string) (v1.Pool, error) {
	return v1.Pool{}, nil
}
