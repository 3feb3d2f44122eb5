package gatewayenv

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// resources are counts of the gateway process.
type resources struct{ descriptors, goroutines int }

func (r resources) exceed(baseline resources) bool {
	return r.descriptors > baseline.descriptors || r.goroutines > baseline.goroutines
}

func (e *Env) resources(ctx context.Context) (resources, error) {
	values, err := e.Gateway.Metrics(ctx, "go_goroutines")
	if err != nil {
		return resources{}, err
	}
	descriptors, err := e.Gateway.Descriptors()
	return resources{descriptors: descriptors, goroutines: int(values[0])}, err
}

// recordBaseline keeps the highest of a few samples, because a scrape starts goroutines itself.
func (e *Env) recordBaseline(ctx context.Context) error {
	const samples = 5
	baseline := &e.observed.baseline
	for range samples {
		r, err := e.resources(ctx)
		if err := errors.Join(err, sleep.For(ctx, scenario.PollInterval/samples)); err != nil {
			return err
		}
		*baseline = resources{max(baseline.descriptors, r.descriptors), max(baseline.goroutines, r.goroutines)}
	}
	return nil
}

// WaitServing waits until there are exactly count proxies, none still has a disrupted instance,
// and the gateway offers them all.
func (e *Env) WaitServing(ctx context.Context, count int) error {
	return e.WaitFor(ctx, fmt.Sprintf("%d proxies serving", count), func() error {
		proxies, err := e.Fleet.List(ctx, scenario.Namespace)
		if err != nil {
			return err
		}
		for _, p := range proxies {
			if p.Status.Phase != v1.PhaseRunning || p.Status.AwaitingProbe || e.disrupted(p) {
				return fmt.Errorf("%s is %s %v", p.Metadata.Name, p.Status.Phase, p.Status.Conditions)
			}
		}
		values, err := e.Gateway.Metrics(ctx,
			`egressfleet_gateway_upstreams{state="ready"}`, "egressfleet_gateway_view_stale")
		if err != nil {
			return err
		}
		if len(proxies) != count || int(values[0]) != count || values[1] != 0 {
			return fmt.Errorf("proxies=%d ready_upstreams=%v view_stale=%v", len(proxies), values[0], values[1])
		}
		return nil
	})
}

func (e *Env) disrupted(p v1.Proxy) bool {
	return slices.ContainsFunc(e.observed.faults, func(f fault) bool {
		return f.proxy == exitName(p) && f.replacements == p.Status.Replacements
	})
}

// Finish waits until nothing is left and the gateway is back at its baseline, then evaluates the
// run. required lists the faults that must each have hit a request in flight.
func (e *Env) Finish(ctx context.Context, name string, required ...FaultKind) (scenario.Report, error) {
	if err := e.WaitServing(ctx, 0); err != nil {
		return scenario.Report{}, err
	}
	o := &e.observed
	_, err := e.Settle(ctx, "gateway at its baseline", SettleTimeout, func() (_ bool, err error) {
		o.final, err = e.resources(ctx)
		return !o.final.exceed(o.baseline), err
	})
	if err != nil {
		return scenario.Report{}, err
	}
	o.direct, o.required = e.site.annotate(o.requests), required
	o.leftovers, err = e.leftovers()
	return evaluate(*o).report(name), err
}

// leftovers lists the directories and processes of instances.
func (e *Env) leftovers() ([]string, error) {
	left, err := filepath.Glob(filepath.Join(e.instanceDir(), "local", "instances", "*"))
	if err != nil {
		return nil, err
	}
	processes, err := program.FindByDir(e.instanceDir())
	for name, pids := range processes {
		left = append(left, fmt.Sprintf("process %v of %s", pids, name))
	}
	return left, err
}
