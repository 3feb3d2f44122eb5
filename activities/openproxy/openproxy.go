// Package openproxy implements the activities that find proxies open to unauthorised clients.
package openproxy

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/payload"
	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
)

// Fleet is the part of the fleet client that the open-proxy check needs.
type Fleet interface {
	// Pages splits the running proxies into pages and returns their cursors. Page returns one
	// page.
	Pages(ctx context.Context, size int) ([][]byte, error)
	Page(ctx context.Context, size int, cursor []byte) ([]v1.Proxy, error)
	// ReportOpenProxy signals a check result to a proxy. A missing proxy is not an error.
	ReportOpenProxy(ctx context.Context, p v1.Proxy, o probe.Openness) error
}

// Activities is the part of the check that runs on ordinary workers.
type Activities struct {
	Fleet    Fleet
	Names    func() []string // lists the configured providers
	TargetOf func(provider string) probe.Target
	// Metrics may be nil.
	Metrics *Metrics
}

// Target is the serialisable form of a probe.Target.
type Target struct {
	Address string `json:"address,omitempty"` // host:port; empty if there is no target
	// Echo marks the built-in echo server, whose certificate is self-signed.
	Echo bool `json:"echo,omitempty"`
}

// BatchSize is the number of proxies that one activity checks. It bounds the report, which names
// every open proxy.
const BatchSize = 200

// Plan holds the page cursors and targets of one check.
type Plan struct {
	Pages [][]byte `json:"pages,omitempty"`
	// Targets maps providers to targets. The key "" covers providers that are no longer configured.
	Targets map[string]Target `json:"aims"`
}

// PlanOpenProxies plans a check for the second prober, which has no provider configuration.
func (o *Activities) PlanOpenProxies(ctx context.Context) (Plan, error) {
	pages, err := o.Fleet.Pages(ctx, BatchSize)
	if err != nil {
		return Plan{}, fmt.Errorf("listing the running proxies: %w", err)
	}
	plan := Plan{Pages: pages, Targets: map[string]Target{"": encodeTarget(o.TargetOf(""))}}
	for _, name := range o.Names() {
		plan.Targets[name] = encodeTarget(o.TargetOf(name))
	}
	return plan, nil
}

// encodeTarget drops the root CAs, which only the echo target has.
func encodeTarget(t probe.Target) Target {
	if t.IsZero() {
		return Target{}
	}
	return Target{Address: t.Address(), Echo: t.Roots != nil}
}

// TellNoSecondProber signals one page of proxies that they could not be checked.
func (o *Activities) TellNoSecondProber(ctx context.Context, cursor []byte) (BatchReport, error) {
	page, err := o.Fleet.Page(ctx, BatchSize, cursor)
	if err != nil {
		return BatchReport{}, fmt.Errorf("listing the running proxies: %w", err)
	}
	r := BatchReport{Counts: map[string]Counts{}}
	for _, p := range page {
		r.record(ctx, o.Fleet, p, probe.NoSecondProber())
	}
	return r, nil
}

// NoteOpenProxies records a check in this worker's metrics.
func (o *Activities) NoteOpenProxies(_ context.Context, n Summary) error {
	o.Metrics.observe(n)
	return nil
}

// Outside is the second prober. It must run at an address that the proxies should reject.
type Outside struct {
	Fleet  Fleet
	Prober *probe.Prober
	// Echo adds the echo server's root CAs to a target. It is nil if they are unavailable.
	Echo func(probe.Target) probe.Target
}

// BatchInput is the input of AskAsStranger. Begins is a page cursor.
type BatchInput struct {
	Cursor  []byte            `json:"begins,omitempty"`
	Targets map[string]Target `json:"aims"`
}

// Counts holds one provider's check results.
type Counts struct {
	Open    int `json:"open"`
	Closed  int `json:"closed"`
	Unknown int `json:"unknown"`
}

// BatchReport is the result for one page. Asked is the number of proxies checked.
type BatchReport struct {
	Probed        int               `json:"asked"`
	Counts        map[string]Counts `json:"counts,omitempty"` // by provider
	Open          []string          `json:"open,omitempty"`   // namespace/name
	Changed       []Change          `json:"changed,omitempty"`
	FailedSignals int               `json:"untold,omitempty"` // failed signals, which the next check retries
}

// Change is a proxy whose OpenProxy condition has changed.
type Change struct {
	Proxy  string             `json:"proxy"`
	Status v1.ConditionStatus `json:"status"`
	Reason string             `json:"reason"`
	Text   string             `json:"text,omitempty"`
}

// AskAsStranger probes one page of proxies as an unauthorised client and signals those whose
// result has changed. It runs on the second prober's task queue.
func (o *Outside) AskAsStranger(ctx context.Context, in BatchInput) (BatchReport, error) {
	page, err := o.Fleet.Page(ctx, BatchSize, in.Cursor)
	if err != nil {
		return BatchReport{}, fmt.Errorf("listing the running proxies: %w", err)
	}
	ctx, stop := invoke.Heartbeat(ctx)
	defer stop()
	probeCtx, cancel := invoke.AttemptContext(ctx)
	defer cancel()
	var proxies []v1.Proxy
	var jobs []probe.Job
	for _, p := range page {
		if p.Status.IP == "" {
			continue
		}
		proxies = append(proxies, p)
		jobs = append(jobs, probe.Job{Proxy: probe.ProxyOf(p), Target: o.target(in, p)})
	}
	r := BatchReport{Counts: map[string]Counts{}}
	for i, res := range o.Prober.OpenProxies(probeCtx, jobs) {
		r.record(ctx, o.Fleet, proxies[i], res)
	}
	return r, nil
}

// target returns a proxy's probe target, or the zero Target if it is invalid.
func (o *Outside) target(in BatchInput, p v1.Proxy) probe.Target {
	spec, configured := in.Targets[p.Spec.Provider]
	if !configured {
		spec = in.Targets[""]
	}
	if override := p.Spec.HealthCheck.Target; override != "" {
		spec = Target{Address: override}
	}
	target, err := probe.ParseTarget(spec.Address)
	if err != nil {
		return probe.Target{}
	}
	if spec.Echo && o.Echo != nil {
		return o.Echo(target)
	}
	return target
}

// record adds a result to r and signals the proxy if its condition has changed.
func (r *BatchReport) record(ctx context.Context, fleet Fleet, p v1.Proxy, res probe.Openness) {
	current, known := p.Status.Condition(v1.ConditionOpenProxy)
	if !known {
		current = v1.NoSecondProber()
	}
	status, changed := nextStatus(current, res)
	name := p.Metadata.Namespace + "/" + p.Metadata.Name
	r.count(p.Spec.Provider, name, status)
	if !changed {
		return
	}
	if status == v1.ConditionTrue {
		providers.Logger(ctx).Warn("open proxy: it accepts unauthorised clients", slog.String("proxy", name),
			slog.String("provider", p.Spec.Provider), slog.String("address", p.Status.IP),
			slog.Int("port", p.InstanceSpec().Port),
			slog.String("found", res.Text))
	}
	if err := fleet.ReportOpenProxy(ctx, p, res); err != nil {
		r.FailedSignals++
		return
	}
	r.Changed = append(r.Changed, Change{
		Proxy: name, Status: res.Status, Reason: res.Reason, Text: plaintext.Truncate(res.Text, payload.MaxDetail),
	})
}

func (r *BatchReport) count(provider, name string, status v1.ConditionStatus) {
	r.Probed++
	n := r.Counts[provider]
	switch status {
	case v1.ConditionTrue:
		n.Open++
		r.Open = append(r.Open, name)
	case v1.ConditionFalse:
		n.Closed++
	case v1.ConditionUnknown:
		n.Unknown++
	}
	r.Counts[provider] = n
}

// nextStatus returns the OpenProxy status after a check. True persists until a check finds the
// proxy closed, whereas False becomes Unknown as soon as a check is inconclusive.
func nextStatus(current v1.Condition, res probe.Openness) (status v1.ConditionStatus, changed bool) {
	if current.Status == v1.ConditionTrue && res.Status == v1.ConditionUnknown {
		return v1.ConditionTrue, false
	}
	return res.Status, current.Status != res.Status || current.Reason != res.Reason
}
