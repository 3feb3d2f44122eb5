package health

import (
	"context"
	"errors"
	"fmt"

	"go.temporal.io/sdk/activity"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// ProxyChecker is an optional interface of a Fleet. Without it, ProbeProxy does nothing.
type ProxyChecker interface {
	// Find returns a proxy, or the zero Proxy if it does not exist.
	Find(ctx context.Context, namespace, name string) (v1.Proxy, error)
	// RoundsPaused reports whether the health schedule is paused.
	RoundsPaused(ctx context.Context) (bool, error)
	// CheckInstance prompts a proxy to check its instance, unless the drift schedule is paused.
	CheckInstance(ctx context.Context, p v1.Proxy) error
}

// ProbeInput is the input of ProbeProxy.
type ProbeInput struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// ProbeProxy has one serving proxy check its instance, and probes it as a round would.
func (a *Activities) ProbeProxy(ctx context.Context, in ProbeInput) (BatchReport, error) {
	fleet, ok := a.Fleet.(ProxyChecker)
	if !ok {
		return BatchReport{}, nil
	}
	p, err := fleet.Find(ctx, in.Namespace, in.Name)
	if err != nil || !p.Status.Serving() {
		return BatchReport{}, err
	}
	if err := fleet.CheckInstance(ctx, p); err != nil { // the probe is still useful
		activity.GetLogger(ctx).Warn("failed to request an instance check", "error", err)
	}
	switch paused, err := fleet.RoundsPaused(ctx); {
	case err != nil:
		return BatchReport{}, fmt.Errorf("reading the health schedule: %w", err)
	case paused:
		return BatchReport{}, nil
	}
	report := a.probeAll(ctx, []v1.Proxy{p}, func() {})
	if report.Untold > 0 {
		return BatchReport{}, errors.New("the result could not be signalled to the proxy")
	}
	return report, nil
}
