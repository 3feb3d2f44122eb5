package health

import (
	"context"
	"errors"
	"fmt"

	"go.temporal.io/sdk/activity"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// ProbeInput is the input of ProbeProxy.
type ProbeInput struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// ProbeProxy has one serving proxy check its instance, and probes it as a round would.
func (a *Activities) ProbeProxy(ctx context.Context, in ProbeInput) (BatchReport, error) {
	p, err := a.Fleet.Find(ctx, in.Namespace, in.Name)
	if err != nil || !p.Status.Serving() {
		return BatchReport{}, err
	}
	if err := a.Fleet.CheckInstance(ctx, p); err != nil { // the probe is still useful
		activity.GetLogger(ctx).Warn("failed to request an instance check", "error", err)
	}
	switch paused, err := a.Fleet.RoundsPaused(ctx); {
	case err != nil:
		return BatchReport{}, fmt.Errorf("reading the health schedule: %w", err)
	case paused:
		return BatchReport{}, nil
	}
	report := a.probeAll(ctx, []v1.Proxy{p}, func() {})
	if report.FailedSignals > 0 {
		return BatchReport{}, errors.New("the result could not be signalled to the proxy")
	}
	return report, nil
}
