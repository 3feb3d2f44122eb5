// Package sweep measures the OrphanGC and DriftSweep workflows on a real Temporal server. The
// baseline is the two listings that any sweep needs: the backend's and Visibility's.
package sweep

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"go.temporal.io/sdk/worker"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/activities"
	driftact "github.com/egressfleet/egressfleet/activities/drift"
	gcact "github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/instance"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetadapter"
	"github.com/egressfleet/egressfleet/internal/schedules"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/bench/stubfleet"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	maxSize       = 10_000
	orphanOneIn   = 100
	maxEventBytes = 256 << 10
)

// Part returns the sweep benchmark, in which 1% of the instances are orphans.
func Part() runner.Part {
	return runner.Part{
		Name: "sweep", Description: "OrphanGC and DriftSweep, against one backend listing plus one Visibility listing",
		Sizes: []int{100, 1000, maxSize}, Open: open,
		Figures: []runner.Figure{
			{Name: "gc", Unit: "s", Limit: runner.RatioAtMost(2), AtSize: maxSize},
			{Name: "drift", Unit: "s", Limit: runner.RatioAtMost(2), AtSize: maxSize},
			{Name: "largest event", Unit: "B", Limit: runner.AtMost(maxEventBytes)},
			// Baseline: the live heap before the sweeps.
			{Name: "held", Unit: "B", Limit: runner.RatioAtMost(1.1), AtSize: maxSize},
			{Name: "allocated", Unit: "B"},
		},
	}
}

// fixture is a stub fleet, an in-memory backend and a worker for the sweeps.
type fixture struct {
	stubs   *stubfleet.Server
	backend *fake.Provider
	worker  worker.Worker
	orphans []v1.Proxy // whose workflows were terminated
	active  int
}

func open(ctx context.Context, size int) (runner.Fixture, error) {
	proxies := stubfleet.Proxies(size)
	backend := fake.New(stubfleet.Provider, fake.WithInstallation(stubfleet.Installation))
	for _, p := range proxies {
		addInstance(backend, p)
	}
	stubs, err := stubfleet.Open(ctx, proxies)
	if err != nil {
		return runner.Fixture{}, err
	}
	orphans := max(size/orphanOneIn, 1)
	fx := &fixture{stubs: stubs, backend: backend, orphans: proxies[:orphans], active: size - orphans}
	if err := fx.terminateOwners(ctx); err != nil {
		return runner.Fixture{}, errors.Join(err, stubs.Close())
	}
	quiet := providers.WithLogger(context.WithoutCancel(ctx), slog.New(slog.DiscardHandler))
	fx.worker = worker.New(stubs.Temporal, stubfleet.Queue, worker.Options{BackgroundActivityContext: quiet})
	workflows.Register(fx.worker, proxy.DefaultTiming())
	instances := &instance.Activities{
		Lookup:       func(string) (providers.Provider, func(), bool) { return backend, func() {}, true },
		Installation: stubfleet.Installation,
	}
	names := func() []string { return []string{stubfleet.Provider} }
	activities.Register(fx.worker, instances,
		&gcact.Activities{Instances: instances, Names: names, Owners: fleetadapter.Ownership{Client: stubs.Fleet}},
		&driftact.Activities{Instances: instances, Names: names, Fleet: fleetadapter.Drift{Client: stubs.Fleet}})
	if err := fx.worker.Start(); err != nil {
		return runner.Fixture{}, errors.Join(err, stubs.Close())
	}
	return runner.Fixture{Run: fx.run, Close: fx.close}, nil
}

// addInstance adds p's instance to the backend, old enough for GC to consider it.
func addInstance(backend *fake.Provider, p v1.Proxy) {
	backend.Plant(providers.Instance{
		ID: p.Status.ProviderID, UID: p.Metadata.UID, Installation: stubfleet.Installation,
		Owner: p.Metadata.Namespace + "/" + p.Metadata.Name, State: providers.StateRunning, IP: p.Status.IP,
		CreatedAt: p.Metadata.CreatedAt,
	})
}

// terminateOwners terminates the orphans' workflows, which leaves their instances behind.
func (fx *fixture) terminateOwners(ctx context.Context) error {
	for _, p := range fx.orphans {
		id := proxy.WorkflowID(p.Metadata.Namespace, p.Metadata.Name)
		if err := fx.stubs.Temporal.TerminateWorkflow(ctx, id, "", "benchmark orphan"); err != nil {
			return err
		}
	}
	return fx.stubs.WaitVisible(ctx, fx.active)
}

func (fx *fixture) close() error {
	fx.worker.Stop()
	return fx.stubs.Close()
}

func (fx *fixture) run(ctx context.Context, iteration int) (runner.Samples, error) {
	for _, p := range fx.orphans {
		addInstance(fx.backend, p)
	}
	var listSeconds, gcSeconds, driftSeconds float64
	before, allocated := stubfleet.LiveHeap(), stubfleet.Allocated()
	err := runner.Alternate(iteration,
		func() (err error) { listSeconds, err = runner.Timed(func() error { return fx.list(ctx) }); return err },
		func() (err error) {
			// Run the drift sweep before GC deletes the orphans.
			if driftSeconds, err = runner.Timed(func() error { return fx.runDrift(ctx) }); err != nil {
				return err
			}
			gcSeconds, err = runner.Timed(func() error { return fx.runGC(ctx) })
			return err
		})
	if err != nil {
		return nil, err
	}
	allocated = stubfleet.Allocated() - allocated
	retained := runner.Sample{Value: stubfleet.LiveHeap(), Baseline: before}
	largest, err := fx.largestEvent(ctx)
	return runner.Samples{
		"gc": {Value: gcSeconds, Baseline: listSeconds}, "drift": {Value: driftSeconds, Baseline: listSeconds},
		"largest event": {Value: largest}, "held": retained, "allocated": {Value: allocated},
	}, err
}

// list is the baseline.
func (fx *fixture) list(ctx context.Context) error {
	all, err := fx.backend.Inventory(ctx)
	if err != nil {
		return err
	}
	n, err := fx.stubs.List(ctx)
	if want := fx.active + len(fx.orphans); err == nil && (n != fx.active || len(all.Instances) < fx.active) {
		err = fmt.Errorf("listed %d workflows and %d instances, want %d and about %d",
			n, len(all.Instances), fx.active, want)
	}
	return err
}

func (fx *fixture) runGC(ctx context.Context) error {
	var r gc.Result
	if err := fx.stubs.Fleet.RunSweep(ctx, schedules.OrphanGC(), gc.Input{}, &r); err != nil {
		return err
	}
	if len(r.Sweeps) != 1 || r.Sweeps[0].Deleted != len(fx.orphans) || r.Sweeps[0].Living != fx.active {
		return fmt.Errorf("GC returned %.2000s, want %d orphans deleted", r.Markdown(), len(fx.orphans))
	}
	return nil
}

func (fx *fixture) runDrift(ctx context.Context) error {
	var r drift.Result
	if err := fx.stubs.Fleet.RunSweep(ctx, schedules.DriftSweep(), drift.Input{}, &r); err != nil {
		return err
	}
	want := fx.active + len(fx.orphans)
	if len(r.Sweeps) != 1 || r.Sweeps[0].Listed != want || r.Sweeps[0].Running != fx.active || r.Sweeps[0].Hinted != 0 {
		return fmt.Errorf("the drift sweep returned %.2000s, want %d instances and no hints", r.Markdown(), want)
	}
	return nil
}

// largestEvent returns the size in bytes of the largest history event of either sweep.
func (fx *fixture) largestEvent(ctx context.Context) (bytes float64, err error) {
	for _, schedule := range []schedules.Schedule{schedules.OrphanGC(), schedules.DriftSweep()} {
		events, err := livefleet.History(ctx, fx.stubs.Temporal, schedule.ID+"/by-hand", "")
		if err != nil {
			return 0, err
		}
		for _, event := range events {
			bytes = max(bytes, float64(proto.Size(event)))
		}
	}
	return bytes, nil
}
