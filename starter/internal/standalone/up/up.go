package up

import (
	"context"
	"errors"
	"io"
	"sync"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/apply"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// Run runs the fleet until ctx is done or the start fails, and then reports the instances that remain. Cancellation
// after the start is not an error.
func Run(ctx context.Context, types providertype.Table, out io.Writer) error {
	defer child.CatchSIGPIPE()()
	err := disk.WithSpace(folder.StateDir, func() error {
		return withFallback(ctx, settings.InForce(), out, func(cfg settings.Folder) error {
			return run(ctx, cfg, types, out)
		})
	})
	if _, startedByRun := statedir.At(folder.StateDir).BeforeRun(); startedByRun && IsInUse(err) {
		return errors.New(`"egressfleet run" has started this folder's fleet, and stops it after its last command; ` +
			`wait for that, or end it with "egressfleet down"`)
	}
	return err
}

func run(ctx context.Context, cfg settings.Folder, types providertype.Table, out io.Writer) error {
	f, err := open(ctx, cfg, types, out, ownedByUser)
	if err != nil {
		return err
	}
	defer f.Close()
	defer disk.Watch(ctx, f.state.Root(), f.logf)()
	pools, err := f.Start(ctx)
	if err == nil {
		_, _ = io.WriteString(out, f.banner())
		f.report(ctx, f.readyAnnouncer(pools))
	}
	killCtx, stop := supervisor.UntilNextSignal(ctx)
	defer stop()
	f.Stop(killCtx)
	f.reportInstances(ctx)
	return err
}

// readyAnnouncer returns a watch for report that prints the progress of pools, and then that the fleet is ready.
func (f *Fleet) readyAnnouncer(pools []v1.Pool) func(context.Context, *fleet.Client) {
	ready := false
	return func(ctx context.Context, client *fleet.Client) {
		if ready {
			return
		}
		hasLost := f.withdrawLostInstances(ctx, client)
		settled := f.followPools(ctx, client, pools)
		if hasLost {
			_ = sleep.For(ctx, viewLag)
		}
		if settled && ctx.Err() == nil {
			ready = true
			f.logf("%s", apply.ReadyLine)
		}
	}
}

// report prints the problems of firewalls until ctx is done. Beside that, it calls watch with each client of Temporal.
func (f *Fleet) report(ctx context.Context, watch func(context.Context, *fleet.Client)) {
	for {
		server := f.current.Load().temporal
		_ = server.WithFleet(ctx, func(client *fleet.Client) error { // if Temporal is down, its keeper says so
			connected, disconnect := context.WithCancel(ctx)
			var watches sync.WaitGroup
			watches.Go(func() { f.watchFirewalls(connected, client) })
			watches.Go(func() { watch(connected, client) })
			select {
			case <-ctx.Done():
			case <-f.reconnected:
			}
			disconnect()
			watches.Wait()
			return nil
		})
		if err := sleep.For(ctx, wait.Interval); err != nil {
			return
		}
	}
}

// followPools prints the Pools' progress until they are ready, and returns false if ctx ends
// first. It has no timeout, because a stalled Pool recovers once its cause is fixed.
func (f *Fleet) followPools(ctx context.Context, client *fleet.Client, pools []v1.Pool) bool {
	for _, want := range pools {
		lastLine := ""
		if wait.Poll(ctx, func(ctx context.Context) error {
			p, err := client.GetPool(ctx, want.Metadata.Namespace, want.Metadata.Name)
			if errors.Is(err, fleet.ErrNotFound) {
				return nil
			}
			if err != nil {
				return err
			}
			if line := summary.PoolLine(p); line != lastLine {
				if proxies, err := client.List(ctx, p.Metadata.Namespace); err == nil && overstatesReady(p, proxies) {
					return errors.New("the status counts members that are not listed as ready")
				}
				f.logf("%s", line)
				lastLine = line
			}
			if !p.Settled() {
				return errors.New(lastLine)
			}
			return nil
		}) != nil {
			return false
		}
	}
	return true
}

// overstatesReady reports whether p counts more ready members than the gateway can find. Until its first round, a Pool
// has the status of the previous run, or of a backup.
func overstatesReady(p v1.Pool, proxies []v1.Proxy) bool {
	ready := 0
	for _, member := range proxies {
		if _, usable := v1.EndpointOf(member); usable && member.Metadata.Pool == p.Metadata.Name {
			ready++
		}
	}
	return p.Status.ReadyReplicas > ready
}
