package probe

import (
	"context"
	"sync"
	"sync/atomic"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

// defaultConcurrency is limited because more attempts would slow each other into timeouts.
const defaultConcurrency = 200

// Job is one proxy of a batch.
type Job struct {
	Proxy  Proxy
	Target Target
	Before Health // health before this batch
	// LoginUnknown means that the proxy requires a login that the prober no longer has. A demand
	// for credentials is then inconclusive, while other failures still count.
	LoginUnknown bool
}

// Batch probes the jobs concurrently, retrying as Judge requires, and returns their results in
// order. It runs a control probe of each distinct target at the start, and again at the end if a
// target outage could explain a failure.
//
// Batch returns within a second of ctx being done; unfinished jobs are Inconclusive. If progress
// is not nil, it is called after every attempt, never concurrently.
func (p *Prober) Batch(ctx context.Context, jobs []Job, progress func(done, total int)) []Ruling {
	b := &batch{
		prober: p, jobs: jobs, progress: progress, slots: make(chan struct{}, p.concurrency()),
		initialControls: p.startControls(ctx, jobs),
	}
	results := make([]Ruling, len(jobs))
	var group sync.WaitGroup
	for i := range jobs {
		group.Go(func() { results[i] = b.runJob(ctx, jobs[i]) })
	}
	group.Wait()
	b.recheck(ctx, results)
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
// result.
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
	return out
}

// batch holds the state of one Batch call.
type batch struct {
	prober          *Prober
	jobs            []Job
	slots           chan struct{} // semaphore held during an attempt, but not between attempts
	initialControls map[Target]func() Control

	progress func(done, total int)
	mu       sync.Mutex // serialises progress
	done     atomic.Int64
}

// runJob probes one proxy until its result is final.
func (b *batch) runJob(ctx context.Context, j Job) Ruling {
	defer func() { b.reportProgress(int(b.done.Add(1))) }()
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
	return verdictOf(out, b.initialControls[j.Target]())
}

// recheck sets TargetDown on unhealthy results. It repeats the control probes, so that a target
// that went down during the batch does not make proxies unhealthy.
func (b *batch) recheck(ctx context.Context, results []Ruling) {
	var indexes []int
	var recheckJobs []Job
	for i := range results {
		r := &results[i]
		if r.Health != HealthUnhealthy || !r.Verdict.Failed() {
			continue
		}
		r.TargetDown = !b.initialControls[b.jobs[i].Target]().Reached
		if r.Verdict.Cause.Excused() {
			indexes, recheckJobs = append(indexes, i), append(recheckJobs, b.jobs[i])
		}
	}
	finalControls := b.prober.startControls(ctx, recheckJobs)
	for _, i := range indexes {
		if control := finalControls[b.jobs[i].Target](); !control.Reached {
			results[i] = markTargetDown(b.jobs[i].Before, results[i], control)
		}
	}
}

// markTargetDown makes a result inconclusive and restores the previous health.
func markTargetDown(before Health, r Ruling, control Control) Ruling {
	r.TargetDown = true
	r.Health = before
	r.Changed = false
	r.Verdict.Reason = reasonOf(r.Verdict.Cause, control.Reached)
	r.Verdict.Text = join(r.Verdict.Text, "but it was down at the end of the round: "+control.Text)
	return r
}
