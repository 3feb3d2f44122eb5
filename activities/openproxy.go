package activities

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// Fleet is the part of the fleet client that the open-proxy check needs.
type Exposed interface {
	// Pages splits the running proxies into pages and returns their cursors. Page returns one
	// page.
	Pages(ctx context.Context, size int) ([][]byte, error)
	Page(ctx context.Context, size int, cursor []byte) ([]v1.Proxy, error)
	// ReportOpenProxy signals a check result to a proxy. A missing proxy is not an error.
	ReportOpenProxy(ctx context.Context, p v1.Proxy, o probe.Openness) error
}

// Activities is the part of the check that runs on ordinary workers.
type OpenProxies struct {
	Fleet    Exposed
	Names    func() []string // lists the configured providers
	TargetOf func(provider string) probe.Target
	// Metrics may be nil.
	Metrics *OpenProxyMetrics
}

// Target is the serialisable form of a probe.Target.
type Aim struct {
	Address string `json:"address,omitempty"` // host:port; empty if there is no target
	// Echo marks the built-in echo server, whose certificate is self-signed.
	Echo bool `json:"echo,omitempty"`
}

// BatchSize is the number of proxies that one activity checks. It bounds the report, which names
// every open proxy.
const OpenBatchSize = 200

// Plan holds the page cursors and targets of one check.
type OpenProxyPlan struct {
	Pages [][]byte `json:"pages,omitempty"`
	// Aims maps providers to targets. The key "" covers providers that are no longer configured.
	Aims map[string]Aim `json:"aims"`
}

// PlanOpenProxies plans a check for the second prober, which has no provider configuration.
func (o *OpenProxies) PlanOpenProxies(ctx context.Context) (OpenProxyPlan, error) {
	pages, err := o.Fleet.Pages(ctx, OpenBatchSize)
	if err != nil {
		return OpenProxyPlan{}, fmt.Errorf("listing the running proxies: %w", err)
	}
	plan := OpenProxyPlan{Pages: pages, Aims: map[string]Aim{"": encodeTarget(o.TargetOf(""))}}
	for _, name := range o.Names() {
		plan.Aims[name] = encodeTarget(o.TargetOf(name))
	}
	return plan, nil
}

// encodeTarget drops the root CAs, which only the echo target has.
func encodeTarget(t probe.Target) Aim {
	if t.IsZero() {
		return Aim{}
	}
	return Aim{Address: t.Address(), Echo: t.Roots != nil}
}

// TellNoSecondProber signals one page of proxies that they could not be checked.
func (o *OpenProxies) TellNoSecondProber(ctx context.Context, cursor []byte) (OpenProxyReport, error) {
	page, err := o.Fleet.Page(ctx, OpenBatchSize, cursor)
	if err != nil {
		return OpenProxyReport{}, fmt.Errorf("listing the running proxies: %w", err)
	}
	r := OpenProxyReport{Counts: map[string]Openings{}}
	for _, p := range page {
		r.record(ctx, o.Fleet, p, probe.NoSecondProber())
	}
	return r, nil
}

// NoteOpenProxies records a check in this worker's metrics.
func (o *OpenProxies) NoteOpenProxies(_ context.Context, n OpenProxyNote) error {
	o.Metrics.observe(n)
	return nil
}

// Outside is the second prober. It must run at an address that the proxies should reject.
type Outside struct {
	Fleet  Exposed
	Prober *probe.Prober
	// Echo adds the echo server's root CAs to a target. It is nil if they are unavailable.
	Echo func(probe.Target) probe.Target
}

// BatchInput is the input of AskAsStranger. Begins is a page cursor.
type OutsideBatch struct {
	Begins []byte         `json:"begins,omitempty"`
	Aims   map[string]Aim `json:"aims"`
}

// Counts holds one provider's check results.
type Openings struct {
	Open    int `json:"open"`
	Closed  int `json:"closed"`
	Unknown int `json:"unknown"`
}

// BatchReport is the result for one page. Asked is the number of proxies checked.
type OpenProxyReport struct {
	Asked   int                 `json:"asked"`
	Counts  map[string]Openings `json:"counts,omitempty"` // by provider
	Open    []string            `json:"open,omitempty"`   // namespace/name
	Changed []OpenProxyChange   `json:"changed,omitempty"`
	Untold  int                 `json:"untold,omitempty"` // failed signals, which the next check retries
}

// Change is a proxy whose OpenProxy condition has changed.
type OpenProxyChange struct {
	Proxy  string             `json:"proxy"`
	Status v1.ConditionStatus `json:"status"`
	Reason string             `json:"reason"`
	Text   string             `json:"text,omitempty"`
}

// AskAsStranger probes one page of proxies as an unauthorised client and signals those whose
// result has changed. It runs on the second prober's task queue.
func (o *Outside) AskAsStranger(ctx context.Context, in OutsideBatch) (OpenProxyReport, error) {
	page, err := o.Fleet.Page(ctx, OpenBatchSize, in.Begins)
	if err != nil {
		return OpenProxyReport{}, fmt.Errorf("listing the running proxies: %w", err)
	}
	ctx, stop := beating(ctx)
	defer stop()
	probeCtx, cancel := withinAttempt(ctx)
	defer cancel()
	var proxies []v1.Proxy
	var jobs []probe.Job
	for _, p := range page {
		if p.Status.IP == "" {
			continue
		}
		address := net.JoinHostPort(p.Status.IP, strconv.Itoa(p.InstanceSpec().Port))
		proxies = append(proxies, p)
		jobs = append(jobs, probe.Job{Proxy: probe.Proxy{Address: address}, Target: o.target(in, p)})
	}
	r := OpenProxyReport{Counts: map[string]Openings{}}
	for i, res := range o.Prober.OpenProxies(probeCtx, jobs) {
		r.record(ctx, o.Fleet, proxies[i], res)
	}
	return r, nil
}

// target returns a proxy's probe target, or the zero Target if it is invalid.
func (o *Outside) target(in OutsideBatch, p v1.Proxy) probe.Target {
	spec, configured := in.Aims[p.Spec.Provider]
	if !configured {
		spec = in.Aims[""]
	}
	if override := p.Spec.HealthCheck.Target; override != "" {
		spec = Aim{Address: override}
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
func (r *OpenProxyReport) record(ctx context.Context, fleet Exposed, p v1.Proxy, res probe.Openness) {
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
		r.Untold++
		return
	}
	r.Changed = append(r.Changed, OpenProxyChange{
		Proxy: name, Status: res.Status, Reason: res.Reason, Text: cutTo(res.Text, proofKept),
	})
}

func (r *OpenProxyReport) count(provider, name string, status v1.ConditionStatus) {
	r.Asked++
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
