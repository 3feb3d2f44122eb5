// Package livefleet runs a complete fleet for benchmarks: a Temporal development server on a
// SQLite file, and the production workflows and activities with the caller's providers.
package livefleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/members"
	"github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/inprocess"
	"github.com/egressfleet/egressfleet/testsuite/harness/poll"
	"github.com/egressfleet/egressfleet/testsuite/harness/temporalserver"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	// Namespace is the namespace of every proxy.
	Namespace = "default"
	// Installation is the fleet's installation name. Backends must use it too.
	Installation = "bench"
	// Provider is the name of a fleet's in-memory backend.
	Provider = "fake"

	concurrency  = 16
	pollInterval = 500 * time.Millisecond // leaves most of the Visibility limit to the worker
	waitTimeout  = 10 * time.Minute
)

// Options configures a fleet.
type Options struct {
	Backends map[string]providers.Provider // by provider name
	Timing   proxy.Timing
	Worker   worker.Options     // zero means the SDK's defaults
	Health   *health.Activities // nil disables probing; Instances and Fleet are filled in
	Server   []string           // extra arguments for `temporal server start-dev`
	// FirstProbe makes every new proxy wait for a probe, as in a fleet with a probe target. It needs Health.
	FirstProbe bool
}

// Fleet is a running fleet. The caller must close it.
type Fleet struct {
	*fleet.Client

	Temporal client.Client
	Server   *devserver.Process
	dir      string
	stop     func()
}

// Open starts the server and a worker in this process.
func Open(ctx context.Context, o Options) (*Fleet, error) {
	f, err := StartServer(ctx, o.Server...)
	if err != nil {
		return nil, err
	}
	f.stop, err = StartWorker(ctx, f.Temporal, o)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// StartServer starts a server with production settings and no worker, and claims the installation.
// args are passed to `temporal server start-dev`.
func StartServer(ctx context.Context, args ...string) (_ *Fleet, err error) {
	f := &Fleet{stop: func() {}}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close())
		}
	}()
	if f.dir, err = os.MkdirTemp("", "bench-"); err != nil {
		return nil, err
	}
	args = append(temporalserver.ProductionSettings(), args...)
	server, err := devserver.NewProcess(filepath.Join(f.dir, "temporal.db"), args...)
	if err != nil {
		return nil, err
	}
	if err := server.Start(ctx); err != nil {
		return nil, err
	}
	f.Server = server
	if err := temporalserver.VerifyVisibilityLimit(ctx, server.Address, client.DefaultNamespace); err != nil {
		return nil, err
	}
	if f.Temporal, err = dial(ctx, server.Address, client.DefaultNamespace); err != nil {
		return nil, err
	}
	f.Client = fleet.New(f.Temporal, Installation)
	return f, f.EnsureInstallation(ctx)
}

// StartWorker serves the production workflows and activities until stop is called.
func StartWorker(ctx context.Context, temporal client.Client, o Options) (stop func(), err error) {
	lookup := inprocess.Lookup(o.Backends)
	names := func() []string { return slices.Sorted(maps.Keys(o.Backends)) }
	fleetClient := fleet.New(temporal, Installation)
	instances := &instance.Activities{
		Lookup: lookup, Installation: Installation, HasProbeTarget: func(string) bool { return o.FirstProbe },
	}
	extra := []any{
		&gc.Activities{Instances: instances, Names: names, Owners: fleetadapter.Ownership{Client: fleetClient}},
		&drift.Activities{
			Instances: instances, Names: names, Fleet: fleetadapter.Drift{Client: fleetClient}, Recheck: config.MaxUnchecked,
		},
		&members.Activities{Instances: instances, Fleet: fleet.MembersOf(fleetClient)},
		&providercheck.Activities{Lookup: lookup, Names: names},
	}
	if o.Health != nil {
		o.Health.Instances, o.Health.Fleet = instances, fleetadapter.Health{Client: fleetClient}
		extra = append(extra, o.Health)
	}
	w := inprocess.Worker{Timing: o.Timing, Options: o.Worker, Instances: instances, Activities: extra}
	return w.Start(ctx, temporal)
}

// Close stops the worker and the server, and deletes the database.
func (f *Fleet) Close() error {
	f.stop()
	var errs []error
	if f.Temporal != nil {
		f.Temporal.Close()
	}
	if f.Server != nil {
		errs = append(errs, f.Server.Stop(syscall.SIGTERM))
	}
	return errors.Join(append(errs, os.RemoveAll(f.dir))...)
}

// Name returns the name of the n-th proxy.
func Name(n int) string { return fmt.Sprintf("proxy-%05d", n) }

// Put applies spec to the proxies with indexes in [from, to). It retries while Temporal or the worker
// is too busy to respond.
func (f *Fleet) Put(ctx context.Context, from, to int, spec v1.ProxySpec) error {
	return forEach(ctx, from, to, func(ctx context.Context, n int) error {
		ctx, cancel := context.WithTimeout(ctx, waitTimeout)
		defer cancel()
		p := v1.Proxy{Metadata: v1.Metadata{Namespace: Namespace, Name: Name(n)}, Spec: spec}
		for {
			_, _, err := f.Apply(ctx, p, fleet.Request{ID: "put-" + strconv.Itoa(n) + "-" + spec.Placement.Region})
			busy := errors.Is(err, fleet.ErrUnavailable) || errors.Is(err, fleet.ErrNoWorker)
			if !busy || sleep.For(ctx, pollInterval) != nil {
				return err
			}
		}
	})
}

// Await waits until Visibility lists exactly want active proxies, all in phase.
func (f *Fleet) Await(ctx context.Context, want int, phase v1.Phase) error {
	return poll.Until(ctx, waitTimeout, pollInterval, func(ctx context.Context) error {
		all, inPhase, err := f.counts(ctx, phase)
		if err != nil {
			return err
		}
		if all != want || inPhase != want {
			return fmt.Errorf("%d proxies exist and %d are %s, want %d", all, inPhase, phase, want)
		}
		return nil
	})
}

func forEach(ctx context.Context, from, to int, do func(context.Context, int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for n := from; n < to; n++ {
		group.Go(func() error { return do(ctx, n) })
	}
	return group.Wait()
}

// ProductionTiming returns the timing of a worker with default settings.
func ProductionTiming() proxy.Timing { return proxy.DefaultTiming().WithSteadyPoll(config.SweptPoll) }
