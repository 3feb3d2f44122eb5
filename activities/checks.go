package activities

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/providers"
)

// checkTimeout is shared by all providers.
const checkTimeout = 30 * time.Second

// MaxMessage limits a status message, in bytes.
const messageKept = 500

// Activities checks whether the providers' backends are usable.
type Checks struct {
	// Lookup returns a configured provider, and Names lists them all.
	Lookup func(name string) (p providers.Provider, release func(), ok bool)
	Names  func() []string
	// Metrics may be nil.
	Metrics *CheckMetrics
}

// Result is the outcome of one provider's check. Supported is false if the provider does not
// implement providers.Checker, which is not a failure.
type ProviderHealth struct {
	Provider  string                   `json:"provider"`
	Supported bool                     `json:"supported"`
	Targets   []providers.TargetStatus `json:"targets,omitempty"`
	// Unlisted counts the targets dropped to limit the payload size.
	Unlisted int           `json:"unlisted,omitempty"`
	Took     time.Duration `json:"took,omitempty"`
}

// CheckProviders checks the named providers concurrently, or all if names is empty, and returns
// the results in order. It never fails: a provider that hangs is reported as not ready.
func (c *Checks) CheckProviders(ctx context.Context, names []string) ([]ProviderHealth, error) {
	all := len(names) == 0
	if all {
		names = c.Names()
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	out := make([]ProviderHealth, len(names))
	var group sync.WaitGroup
	for i, name := range names {
		group.Go(func() { out[i] = c.check(ctx, name) })
	}
	group.Wait()
	c.Metrics.observe(out, all)
	truncateResults(out)
	return out, nil
}

func (c *Checks) check(ctx context.Context, name string) ProviderHealth {
	h := ProviderHealth{Provider: name}
	p, release, ok := c.Lookup(name)
	if !ok {
		h.Supported, h.Targets = true, notReady(name, providers.ReasonAPIError, errNotConfigured.Error())
		return h
	}
	checker, ok := providers.As[providers.Checker](p)
	if !ok {
		release()
		return h
	}
	start := time.Now()
	ctx = providers.WithLogger(ctx, providers.Logger(ctx).With(slog.String("provider", name)))
	r := outlive(ctx, name, func(ctx context.Context) ([]providers.TargetStatus, error) {
		defer release()
		return checker.Check(ctx), nil
	})
	h.Supported, h.Targets, h.Took = true, r.out, time.Since(start)
	if r.err != nil {
		h.Targets = notReady(name, providers.ReasonTimeout, r.err.Error())
	}
	h.Targets = slices.Clone(h.Targets) // the provider may retain the slice
	for i := range h.Targets {
		h.Targets[i].Message = cutTo(h.Targets[i].Message, messageKept)
	}
	return h
}

// maxResultBytes is conservative because the schedule also passes the results to its next run.
const maxResultBytes = 128 << 10

// truncateResults shrinks results until they fit. It drops the messages of ready targets first,
// then shortens the other messages, then drops targets.
func truncateResults(results []ProviderHealth) {
	for _, trim := range []func(*providers.TargetStatus){
		func(*providers.TargetStatus) {},
		func(t *providers.TargetStatus) {
			if t.Ready {
				t.Message, t.Details = "", nil
			}
		},
		func(t *providers.TargetStatus) { t.Message, t.Details = cutTo(t.Message, proofKept), nil },
	} {
		for _, h := range results {
			for i := range h.Targets {
				trim(&h.Targets[i])
			}
		}
		if raw, err := json.Marshal(results); err == nil && len(raw) <= maxResultBytes {
			return
		}
	}
	budget := Budget{Lines: maxResultBytes, Bytes: maxResultBytes}
	for i := range results {
		h := &results[i]
		kept := Take(&budget, h.Targets)
		h.Targets, h.Unlisted = kept, len(h.Targets)-len(kept)
	}
}

func notReady(target, reason, message string) []providers.TargetStatus {
	return []providers.TargetStatus{{Target: target, Reason: reason, Message: message}}
}

// Metrics exports the results of provider checks. A nil *Metrics records nothing.
type CheckMetrics struct {
	mu                sync.Mutex
	exported          map[string]bool
	up, left          *prometheus.GaugeVec
	duration, lastRun *prometheus.GaugeVec
}

// NewMetrics creates the metrics and registers them with r.
func NewCheckMetrics(r prometheus.Registerer) *CheckMetrics {
	gauge := func(name, help string, labels ...string) *prometheus.GaugeVec {
		return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "egressfleet_provider_" + name, Help: help}, labels)
	}
	m := &CheckMetrics{
		exported: map[string]bool{},
		up:       gauge("target_up", "1 if the provider target was usable at its last check.", "provider", "target"),
		left: gauge("target_left", "Quota remaining at the target's last check.",
			"provider", "target", "resource"),
		duration: gauge("check_duration_seconds", "Duration of the provider's last check.", "provider"),
		lastRun: gauge("check_timestamp_seconds",
			"Unix time at which this worker last checked the provider.", "provider"),
	}
	r.MustRegister(m.up, m.left, m.duration, m.lastRun)
	return m
}

// observe replaces the series of the checked providers. If all were checked, it also removes the
// series of providers that are no longer configured.
func (m *CheckMetrics) observe(results []ProviderHealth, all bool) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	seen := map[string]bool{}
	for _, h := range results {
		if seen[h.Provider] = true; h.Supported {
			m.set(h)
		}
	}
	for provider := range m.exported {
		if all && !seen[provider] {
			m.remove(provider)
		}
	}
}

func (m *CheckMetrics) remove(provider string) {
	labels := prometheus.Labels{"provider": provider}
	m.up.DeletePartialMatch(labels)
	m.left.DeletePartialMatch(labels)
	m.duration.DeletePartialMatch(labels)
	m.lastRun.DeletePartialMatch(labels)
	delete(m.exported, provider)
}

func (m *CheckMetrics) set(h ProviderHealth) {
	m.exported[h.Provider] = true
	m.up.DeletePartialMatch(prometheus.Labels{"provider": h.Provider})
	m.left.DeletePartialMatch(prometheus.Labels{"provider": h.Provider})
	for _, target := range h.Targets {
		up := 0.0
		if target.Ready {
			up = 1
		}
		m.up.WithLabelValues(h.Provider, target.Target).Set(up)
		for resource, left := range target.Left {
			m.left.WithLabelValues(h.Provider, target.Target, resource).Set(left)
		}
	}
	m.duration.WithLabelValues(h.Provider).Set(h.Took.Seconds())
	m.lastRun.WithLabelValues(h.Provider).Set(float64(time.Now().Unix()))
}
