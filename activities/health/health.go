// Package health implements the activities that probe proxies and replace unhealthy ones.
package health

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"go.temporal.io/sdk/activity"

	"github.com/egressfleet/egressfleet/activities/healthrule"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/payload"
	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/policy/disruption"
	"github.com/egressfleet/egressfleet/providers"
)

// BatchSize is the number of proxies that one activity probes. Each batch costs up to six
// history events and one billable action a minute, so larger is cheaper. A batch in which every
// proxy hangs three times must still fit in one attempt.
const BatchSize = 500

// maxListed limits each list in a BatchReport.
const maxListed = 200

// Activities probes proxies and replaces those that stay unhealthy.
type Activities struct {
	Instances *instance.Activities
	Fleet     Fleet
	Prober    *probe.Prober
	// TargetOf returns a provider's default probe target, or the zero Target if it has none.
	TargetOf func(provider string) probe.Target
	// FallbackOf, if set, returns the target to use while a provider's default target is down.
	FallbackOf func(provider string) probe.Target
	// Disruption is the size of each provider's disruption budget.
	Disruption disruption.Size
	// Metrics may be nil.
	Metrics *Metrics

	stagger stagger
}

// Fleet is the part of the fleet client that a health round needs.
type Fleet interface {
	// Pages splits the running proxies into pages and returns their cursors. The first is empty.
	Pages(ctx context.Context, size int) ([][]byte, error)
	// Page returns the proxies of one page.
	Page(ctx context.Context, size int, cursor []byte) ([]v1.Proxy, error)
	// Report signals a probe result to a proxy. A missing proxy is not an error.
	Report(ctx context.Context, p v1.Proxy, r Report) error
	// Replace requests a replacement of the probed instance and is idempotent per requestID. It
	// returns false and no error if that instance is already gone.
	Replace(ctx context.Context, f Failing, reason, requestID string) (requested bool, err error)
	// OfProvider returns the proxies of a provider in every phase.
	OfProvider(ctx context.Context, provider string) ([]v1.Proxy, error)
	// Find returns a proxy, or the zero Proxy if it does not exist.
	Find(ctx context.Context, namespace, name string) (v1.Proxy, error)
	// RoundsPaused reports whether the health schedule is paused.
	RoundsPaused(ctx context.Context) (bool, error)
	// CheckInstance prompts a proxy to check its instance, unless the drift schedule is paused.
	CheckInstance(ctx context.Context, p v1.Proxy) error
}

// Report is the probe result sent to a proxy.
type Report struct {
	Healthy   bool
	Undecided bool // the probe was inconclusive; ignore Healthy
	Reason    string
	Message   string
	EgressIP  string
	// PortOpen qualifies NoTarget: the port of a Pool member accepts connections.
	PortOpen bool `json:",omitempty"`
}

// Tally counts the probe results of one provider.
type Tally = probe.Tally

// BatchReport is the result of ProbeBatch. Unlisted counts the entries dropped from Changed.
type BatchReport struct {
	Probed        int              `json:"probed"`
	Tallies       map[string]Tally `json:"tallies,omitempty"` // by provider
	Reasons       map[string]int   `json:"reasons,omitempty"`
	Changed       []Change         `json:"changed,omitempty"`
	Failing       []Failing        `json:"failing,omitempty"` // candidates for replacement
	Unlisted      int              `json:"unlisted,omitempty"`
	FailedSignals int              `json:"untold,omitempty"` // failed signals, which the next round retries
}

// Change is a proxy whose probe result has changed.
type Change struct {
	Proxy   string `json:"proxy"`
	Healthy bool   `json:"healthy"`
	Reason  string `json:"reason"`
	Text    string `json:"text,omitempty"`
}

// Failing is a proxy that has been unhealthy for at least its replaceAfter.
type Failing struct {
	Provider  string    `json:"provider"`
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       string    `json:"uid"`
	CreatedAt time.Time `json:"madeAt,omitzero"` // creation time of the instance
	Reason    string    `json:"reason"`
	Since     time.Time `json:"since"`
	Pool      string    `json:"pool,omitempty"`
}

// HealthPages returns the cursor of each batch in a round.
func (a *Activities) HealthPages(ctx context.Context) ([][]byte, error) {
	return a.Fleet.Pages(ctx, BatchSize)
}

// ProbeBatch probes one page of running proxies and signals those whose result has changed.
func (a *Activities) ProbeBatch(ctx context.Context, cursor []byte) (BatchReport, error) {
	ctx, stop := invoke.Heartbeat(ctx)
	defer stop()
	var progress atomic.Bool
	endTurn := a.stagger.await(ctx, &progress)
	defer endTurn()
	page, err := a.Fleet.Page(ctx, BatchSize, cursor)
	if err != nil {
		return BatchReport{}, fmt.Errorf("listing the running proxies: %w", err)
	}
	return a.probeAll(ctx, page, func() { progress.Store(true) }), nil
}

// probeAll calls attempted after every attempt.
func (a *Activities) probeAll(ctx context.Context, page []v1.Proxy, attempted func()) BatchReport {
	ctx, cancel := invoke.AttemptContext(ctx)
	defer cancel()
	report := BatchReport{Tallies: map[string]Tally{}, Reasons: map[string]int{}}
	proxies, jobs, errs := a.jobs(page)
	heartbeat := delayProgress(time.Now, func(done, total int) {
		activity.RecordHeartbeat(ctx, fmt.Sprintf("%d of %d", done, total))
	})
	results := a.Prober.Batch(ctx, jobs, func(done, total int) {
		attempted()
		heartbeat(done, total)
	})
	healthrule.SpareUnreached(proxies, jobs, results)
	for i, p := range proxies {
		a.record(ctx, &report, *p, withSetupError(results[i], errs[i]))
	}
	return report
}

// delayProgress drops progress during the first heartbeat interval. A batch that finishes sooner
// needs no heartbeat, and each one is a billable action.
func delayProgress(now func() time.Time, report func(done, total int)) func(done, total int) {
	start := now()
	return func(done, total int) {
		if now().Sub(start) >= invoke.HeartbeatInterval {
			report(done, total)
		}
	}
}

// jobs returns parallel slices of the proxies to probe, their jobs and any setup errors.
func (a *Activities) jobs(page []v1.Proxy) (proxies []*v1.Proxy, jobs []probe.Job, errs []error) {
	proxies, jobs, errs = make([]*v1.Proxy, 0, len(page)), make([]probe.Job, 0, len(page)), make([]error, 0, len(page))
	for i, p := range page {
		if p.Spec.HealthCheck.Disabled || p.Status.IP == "" {
			continue
		}
		job, err := a.job(p)
		proxies, jobs, errs = append(proxies, &page[i]), append(jobs, job), append(errs, err)
	}
	return proxies, jobs, errs
}

func (a *Activities) job(p v1.Proxy) (probe.Job, error) {
	job := probe.Job{
		Proxy: probe.ProxyOf(p), Target: a.TargetOf(p.Spec.Provider), Before: healthOf(p), PingWithoutTarget: true,
	}
	if override := p.Spec.HealthCheck.Target; override != "" {
		target, err := probe.ParseTarget(override)
		if err != nil {
			return probe.Job{Before: job.Before}, fmt.Errorf("spec.healthCheck.target: %w", err)
		}
		job.Target = target
	} else if a.FallbackOf != nil { // no other server can stand in for a target that the spec names
		job.Fallback = a.FallbackOf(p.Spec.Provider)
	}
	if err := a.setLogin(&job, p); err != nil {
		return probe.Job{Before: job.Before}, err
	}
	return job, nil
}

// setLogin gives job the login of p's instance. After an edit of the secret, an instance keeps
// its old login until the rollout reaches it, and must stay in service meanwhile.
func (a *Activities) setLogin(job *probe.Job, p v1.Proxy) (err error) {
	ref := p.LoginRef()
	if ref == nil {
		return nil
	}
	store := instance.Secrets(a.Instances)
	var login providers.Login
	field := "spec.authRef"
	known := true
	if *ref == p.InstanceSpec().AuthRef {
		login, known, err = store.LoginOf(a.Instances.Installation, *ref, p.Status.LoginDigest)
	} else {
		field = "spec.healthCheck.proxyAuthRef"
		login.User, login.Password, err = store.Login(*ref)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", field, err)
	}
	// Send no login rather than a wrong one, which would evict the right one from Squid's cache.
	job.LoginUnknown = !known
	if !job.LoginUnknown {
		job.Proxy.Credentials, err = probe.ParseCredentials(login.User + ":" + login.Password)
	}
	return err
}

// withSetupError makes r inconclusive if the probe could not be set up.
func withSetupError(r probe.RoundResult, err error) probe.RoundResult {
	if err == nil {
		return r
	}
	r.Changed = false
	r.Verdict = probe.Verdict{Reason: v1.ReasonInconclusive, Text: plaintext.Truncate(err.Error(), payload.MaxMessage)}
	return r
}

func healthOf(p v1.Proxy) probe.Health {
	switch healthy := p.Status.Healthy; {
	case healthy == nil:
		return probe.HealthUnknown
	case *healthy:
		return probe.HealthHealthy
	default:
		return probe.HealthUnhealthy
	}
}

// record adds a result to r and signals the proxy if the result has changed.
func (a *Activities) record(ctx context.Context, r *BatchReport, p v1.Proxy, res probe.RoundResult) {
	r.Probed++
	r.Reasons[res.Verdict.Reason]++
	tally := r.Tallies[p.Spec.Provider]
	tally.Add(res)
	r.Tallies[p.Spec.Provider] = tally
	if report, changed := reportFor(p, res, time.Now()); changed {
		r.signal(ctx, a.Fleet, p, report)
	}
	since, overdue := healthrule.OverdueSince(p, res, time.Now())
	if overdue && healthrule.Replaceable(p) && len(r.Failing) < maxListed {
		r.Failing = append(r.Failing, Failing{
			Provider: p.Spec.Provider, Namespace: p.Metadata.Namespace, Name: p.Metadata.Name,
			UID: p.Metadata.UID, CreatedAt: p.Status.InstanceCreatedAt,
			Reason: res.Verdict.Reason, Since: since, Pool: p.Metadata.Pool,
		})
	}
}

func (r *BatchReport) signal(ctx context.Context, fleet Fleet, p v1.Proxy, report Report) {
	if err := fleet.Report(ctx, p, report); err != nil {
		r.FailedSignals++
		return
	}
	if len(r.Changed) >= maxListed {
		r.Unlisted++
		return
	}
	r.Changed = append(r.Changed, Change{
		Proxy: p.Metadata.Namespace + "/" + p.Metadata.Name, Healthy: report.Healthy, Reason: report.Reason,
		Text: plaintext.Truncate(report.Message, payload.MaxDetail),
	})
}
