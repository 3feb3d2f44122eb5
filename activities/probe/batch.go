package probe

import (
	"context"
	"sync"
	"sync/atomic"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/policy/outage"
)

// defaultConcurrency is limited because more attempts would slow each other into timeouts.
const defaultConcurrency = 200

// Job is one proxy of a batch.
type Job struct {
	Proxy  Proxy
	Target Target
	// Fallback, if set, takes the place of Target while the prober can reach only the fallback.
	Fallback Target
	Before   Health // health before this batch
	// LoginUnknown means that the proxy requires a login that the prober no longer has. A demand
	// for credentials is then inconclusive, while other failures still count.
	LoginUnknown bool
	// PingWithoutTarget checks that the proxy responds if Target is zero. Otherwise such a job sends nothing.
	PingWithoutTarget bool
}

func (j Job) onlyPings() bool { return j.Target.IsZero() && j.PingWithoutTarget }

// Batch probes the jobs concurrently, retrying as Judge requires, and returns their results in
// order. It runs a control probe of each distinct target at the start, and again at the end if a
// target outage could explain a failure. While a job's targets are down, its proxy fails only if it is
// down itself; see package outage.
//
// Batch returns within a second of ctx being done; unfinished jobs are Inconclusive. If progress
// is not nil, it is called after every attempt, never concurrently.
func (p *Prober) Batch(ctx context.Context, jobs []Job, progress func(done, total int)) []RoundResult {
	b := &batch{
		prober: p, jobs: jobs, progress: progress, slots: make(chan struct{}, p.concurrency()),
		initialControls: p.startControls(ctx, jobs),
		initialReach:    sync.OnceValue(func() outage.Distance { return p.reach(ctx, jobs) }),
	}
	results := make([]RoundResult, len(jobs))
	targets := make([]Target, len(jobs))
	var group sync.WaitGroup
	for i := range jobs {
		group.Go(func() { results[i], targets[i] = b.runJob(ctx, jobs[i]) })
	}
	group.Wait()
	b.recheck(ctx, results, targets)
	return results
}

func (p *Prober) concurrency() int {
	if p.Concurrency > 0 {
		return p.Concurrency
	}
	return defaultConcurrency
}

func (p *Prober) thresholds() Thresholds {
	if p.Thresholds == (Thresholds{}) {
		return DefaultThresholds()
	}
	return p.Thresholds
}

// startControls starts a control probe of each distinct target. The functions wait for the
// result. A fallback is probed only once its function is called, so it gets no traffic while the
// target is up.
func (p *Prober) startControls(ctx context.Context, jobs []Job) map[Target]func() Control {
	out := map[Target]func() Control{}
	for _, j := range jobs {
		if _, known := out[j.Target]; known || j.Target.IsZero() {
			continue
		}
		result := make(chan Control, 1)
		go func() { result <- p.Control(ctx, j.Target) }()
		out[j.Target] = sync.OnceValue(func() Control { return <-result })
	}
	for _, j := range jobs {
		if _, known := out[j.Fallback]; !known && !j.Fallback.IsZero() {
			out[j.Fallback] = sync.OnceValue(func() Control { return p.Control(ctx, j.Fallback) })
		}
	}
	return out
}

// batch holds the state of one Batch call.
type batch struct {
	prober          *Prober
	jobs            []Job
	slots           chan struct{} // semaphore held during an attempt, but not between attempts
	initialControls map[Target]func() Control
	initialReach    func() outage.Distance // measured when a job first needs it

	progress func(done, total int)
	mu       sync.Mutex // serialises progress
	done     atomic.Int64
}

// runJob probes one proxy, and returns its result and the target that it used.
func (b *batch) runJob(ctx context.Context, j Job) (RoundResult, Target) {
	defer func() { b.reportProgress(int(b.done.Add(1))) }()
	if b.needsFallback(j) {
		viaFallback := j
		viaFallback.Target = j.Fallback
		// Rules that admit only the first target go unnoticed until that is down. Counting their denial
		// would then take every proxy out of discovery at once.
		if r := b.probeUntilFinal(ctx, viaFallback); r.Verdict.Cause != CauseDenied {
			return r, j.Fallback
		}
	}
	return b.probeUntilFinal(ctx, j), j.Target
}

// needsFallback reports whether the prober reaches j's fallback, but not its target.
func (b *batch) needsFallback(j Job) bool {
	if j.Target.IsZero() || j.Fallback.IsZero() {
		return false
	}
	if control := b.initialControls[j.Target](); control.Reached {
		return false
	}
	return b.initialControls[j.Fallback]().Reached
}

// probeUntilFinal makes attempts until Judge needs no more.
func (b *batch) probeUntilFinal(ctx context.Context, j Job) RoundResult {
	t := b.prober.thresholds()
	var attempts []Verdict
	for {
		attempts = append(attempts, b.try(ctx, j))
		r, retry := Judge(j.Before, attempts, t)
		if !retry {
			return r
		}
		b.reportProgress(int(b.done.Load()))
		_ = sleep.For(ctx, t.Pause)
	}
}

func (b *batch) reportProgress(done int) {
	if b.progress == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.progress(done, len(b.jobs))
}

// try makes one attempt and interprets it with the target's control probe.
func (b *batch) try(ctx context.Context, j Job) Verdict {
	select {
	case b.slots <- struct{}{}:
	case <-ctx.Done():
		return verdictOf(outcome{cause: CauseOurs, detail: "the probe was cancelled"}, Control{})
	}

	if j.onlyPings() {
		out := b.prober.ping(ctx, j)
		<-b.slots
		return b.verdictOfPing(j, out)
	}

	out := b.prober.attempt(ctx, j.Target, j.Proxy)
	<-b.slots
	if j.LoginUnknown && out.cause == CauseAuthRequired {
		return Verdict{
			Reason: v1.ReasonInconclusive, Cause: out.cause, Took: out.took,
			Text: "the proxy responds, but the secret of spec.authRef has changed since its instance was created",
		}
	}
	if !out.cause.Excused() {
		return verdictOf(out, Control{})
	}
	control := b.initialControls[j.Target]()
	if control.Reached {
		return verdictOf(out, control)
	}
	return b.verdictInOutage(ctx, j, out, control)
}

// recheck sets TargetDown on unhealthy results, and repeats the check that each of them relied on. A
// target or a network that went down during the batch must not make proxies unhealthy.
func (b *batch) recheck(ctx context.Context, results []RoundResult, targets []Target) {
	var reliedOnTarget, reliedOnNetwork []int
	var recheckJobs []Job
	for i := range results {
		r := &results[i]
		if r.Health != HealthUnhealthy || !r.Verdict.Failed() {
			continue
		}
		hasTarget := !targets[i].IsZero()
		targetWasUp := hasTarget && b.initialControls[targets[i]]().Reached
		r.TargetDown = hasTarget && !targetWasUp
		switch {
		case !targetWasUp && r.Verdict.Cause == CauseNotReachable:
			reliedOnNetwork = append(reliedOnNetwork, i)
		case targetWasUp && r.Verdict.Cause.Excused():
			reliedOnTarget = append(reliedOnTarget, i)
			recheckJobs = append(recheckJobs, Job{Target: targets[i]})
		}
	}

	finalControls := b.prober.startControls(ctx, recheckJobs)
	for _, i := range reliedOnTarget {
		if control := finalControls[targets[i]](); !control.Reached {
			results[i] = withdraw(b.jobs[i].Before, results[i], "but it was down at the end of the round: "+control.Text)
		}
	}

	if len(reliedOnNetwork) == 0 {
		return
	}
	finalReach := b.prober.reach(ctx, b.jobs)
	for _, i := range reliedOnNetwork {
		j := b.jobs[i]
		evidence := outage.Evidence{Contact: outage.NoReply, Proxy: distanceOf(j.Proxy.Address), Reached: finalReach}
		if outage.Decide(evidence) != outage.Down {
			results[i] = withdraw(j.Before, results[i], "but at the end of the round "+nothingReplies)
		}
	}
}

// withdraw makes a failure inconclusive and restores the previous health.
func withdraw(before Health, r RoundResult, why string) RoundResult {
	r.TargetDown = true
	r.Health = before
	r.Changed = false
	r.Verdict.Reason = v1.ReasonInconclusive
	r.Verdict.Text = join(r.Verdict.Text, why)
	return r
}
