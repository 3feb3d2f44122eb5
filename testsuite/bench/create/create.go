// Package create measures create and delete throughput with an instant backend. The baseline runs on
// the same server: a minimal workflow with as many activities, memo updates and search attribute
// updates as a proxy.
package create

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	fullSize, shortSize = 1000, 32
	clients             = 16
	warmUpTimeout       = 2 * time.Minute

	// These shares of the baseline's rate leave room below the measured ones for the noise between runs.
	minCreateRatio = 0.55
	minDeleteRatio = 0.75
)

// Part returns the throughput benchmark.
func Part() runner.Part {
	return runner.Part{
		Name:        "create",
		Description: "create and delete throughput, against minimal workflows with the same steps",
		Size:        fullSize, ShortSize: shortSize,
		Open: func(ctx context.Context, c runner.Config) (runner.Fixture, error) {
			return open(ctx, workload{c.Size, clients})
		},
		Figures: figures(),
	}
}

func figures() []runner.Figure {
	return []runner.Figure{
		{Name: "rate", Unit: "proxies/s", Limit: runner.RatioAtLeast(minCreateRatio)},
		{Name: "delete rate", Unit: "proxies/s", Limit: runner.RatioAtLeast(minDeleteRatio)},
		{Name: "PUT p99", Unit: "ms"},
		{Name: "DELETE p99", Unit: "ms"},
		{Name: cpuServer, Unit: "CPU ms"},
		{Name: cpuDatabase, Unit: "CPU ms"},
		{Name: cpuSelf, Unit: "CPU ms"},
		{Name: "delete, " + cpuServer, Unit: "CPU ms"},
		{Name: "delete, " + cpuDatabase, Unit: "CPU ms"},
		{Name: "delete, " + cpuSelf, Unit: "CPU ms"},
	}
}

// fixture is a fleet and a baseline worker on one server.
type fixture struct {
	workload     workload
	fleet        *livefleet.Fleet
	baseline     baselineClient
	backend      *fake.Provider
	stopBaseline func()
	processes    processes
	name         string // prefix of the namespaces that this fixture uses
}

func open(ctx context.Context, c workload) (_ runner.Fixture, err error) {
	fx := &fixture{
		workload: c, name: "b" + strconv.FormatInt(time.Now().UnixMilli(), 36), stopBaseline: func() {},
		backend: fake.New(livefleet.Provider, fake.WithInstallation(livefleet.Installation)),
	}
	fx.fleet, fx.processes, err = openFleet(ctx, livefleet.Options{
		Backends: map[string]providers.Provider{livefleet.Provider: fx.backend},
		Timing:   livefleet.ProductionTiming(), Worker: livefleet.ProductionOptions(),
	})
	if err != nil {
		return runner.Fixture{}, err
	}
	fx.baseline.temporal = fx.fleet.Temporal
	fx.stopBaseline, err = startBaselineWorker(fx.fleet.Temporal, livefleet.ProductionOptions())
	for _, step := range []func(context.Context) error{fx.warmUp, fx.checkBaseline} {
		if err == nil {
			err = step(ctx)
		}
	}
	if err != nil {
		return runner.Fixture{}, errors.Join(err, fx.close())
	}
	return runner.Fixture{Run: fx.run, Close: fx.close}, nil
}

func (fx *fixture) close() error {
	fx.stopBaseline()
	return fx.fleet.Close()
}

// newProxy returns the n-th proxy of a namespace, as a client would send it.
func newProxy(namespace string, n int) v1.Proxy {
	return v1.Proxy{
		Metadata: v1.Metadata{
			Namespace: namespace, Name: livefleet.Name(n), Labels: map[string]string{"team": "crawlers", "tier": "gold"},
		},
		Spec: v1.ProxySpec{
			Provider: livefleet.Provider, Port: 3128, Placement: v1.Placement{Region: "europe-west1", Zone: "europe-west1-b"},
		},
	}
}

func (fx *fixture) put(ctx context.Context, namespace string, n int) error {
	p := newProxy(namespace, n)
	_, created, err := fx.fleet.Apply(ctx, p, fleet.Request{ID: "put"})
	if err == nil && !created {
		err = fmt.Errorf("proxy %s/%s already exists", namespace, p.Metadata.Name)
	}
	return err
}

func (fx *fixture) remove(ctx context.Context, namespace string, n int) error {
	_, err := fx.fleet.Delete(ctx, namespace, livefleet.Name(n), "bench", fleet.Request{ID: "delete"})
	return err
}

func (fx *fixture) prefix(namespace string) string { return proxy.IDPrefix(namespace) }

// target creates and deletes either proxies (fixture) or baseline workflows (baselineClient).
type target interface {
	put(ctx context.Context, namespace string, n int) error
	remove(ctx context.Context, namespace string, n int) error
	prefix(namespace string) string
}

func running(prefix string) string {
	return fmt.Sprintf("WorkflowId STARTS_WITH '%s' AND ExecutionStatus = 'Running' AND ProxyPhase = '%s'",
		prefix, v1.PhaseRunning)
}

func completed(prefix string) string {
	return fmt.Sprintf("WorkflowId STARTS_WITH '%s' AND ExecutionStatus = 'Completed'", prefix)
}

type lifecycleCost struct{ create, remove cost }

func (fx *fixture) createAndDelete(ctx context.Context, namespace string, t target) (l lifecycleCost, err error) {
	l.create, err = fx.measure(ctx, running(t.prefix(namespace)), func(ctx context.Context, n int) error {
		return t.put(ctx, namespace, n)
	})
	if err != nil {
		return l, err
	}
	l.remove, err = fx.measure(ctx, completed(t.prefix(namespace)), func(ctx context.Context, n int) error {
		return t.remove(ctx, namespace, n)
	})
	return l, err
}

func (fx *fixture) run(ctx context.Context, iteration int) (runner.Samples, error) {
	namespace := fmt.Sprintf("%s-%d", fx.name, iteration)
	var baseline, actual lifecycleCost
	err := runner.Alternate(iteration,
		func() (err error) { baseline, err = fx.createAndDelete(ctx, namespace, fx.baseline); return err },
		func() (err error) { actual, err = fx.createAndDelete(ctx, namespace, fx); return err })
	if err != nil {
		return nil, err
	}
	if left := len(fx.backend.Instances()); left > 0 {
		return nil, fmt.Errorf("%d instances are left", left)
	}
	return samples(actual, baseline), nil
}

func samples(actual, baseline lifecycleCost) runner.Samples {
	sample := func(actual, baseline float64) runner.Sample { return runner.Sample{Value: actual, Baseline: baseline} }
	all := runner.Samples{
		"rate":        sample(actual.create.rate, baseline.create.rate),
		"delete rate": sample(actual.remove.rate, baseline.remove.rate),
		"PUT p99":     sample(actual.create.p99, baseline.create.p99),
		"DELETE p99":  sample(actual.remove.p99, baseline.remove.p99),
	}
	for _, role := range []string{cpuServer, cpuDatabase, cpuSelf} {
		all[role] = sample(actual.create.cpu[role], baseline.create.cpu[role])
		all["delete, "+role] = sample(actual.remove.cpu[role], baseline.remove.cpu[role])
	}
	return all
}

// warmUp starts baseline workflows until enough succeed in a row. Starts fail until every
// Temporal service has loaded the new search attributes.
func (fx *fixture) warmUp(ctx context.Context) error {
	const wantStreak = 20
	deadline := time.Now().Add(warmUpTimeout)
	for n, streak := 0, 0; streak < wantStreak; n++ {
		err := fx.baseline.put(ctx, fx.name+"-warm", n)
		if streak++; err == nil {
			continue
		}
		if streak = 0; time.Now().After(deadline) || ctx.Err() != nil {
			return fmt.Errorf("could not start %d workflows in a row within %s: %w", wantStreak, warmUpTimeout, err)
		}
	}
	return nil
}

// checkBaseline runs one proxy and one baseline workflow and compares their histories.
func (fx *fixture) checkBaseline(ctx context.Context) error {
	namespace, single := fx.name+"-first", *fx
	single.workload = workload{1, 1}
	for _, t := range []target{fx.baseline, fx} {
		if _, err := single.createAndDelete(ctx, namespace, t); err != nil {
			return err
		}
	}
	baseline, err := livefleet.History(ctx, fx.fleet.Temporal, fx.baseline.id(namespace, 0), "")
	if err != nil {
		return err
	}
	actual, err := livefleet.History(ctx, fx.fleet.Temporal, proxy.WorkflowID(namespace, livefleet.Name(0)), "")
	if err != nil {
		return err
	}
	baselineCreate, baselineDelete := stepsOf(baseline)
	create, remove := stepsOf(actual)
	return errors.Join(compareSteps("create", create, baselineCreate), compareSteps("delete", remove, baselineDelete))
}
