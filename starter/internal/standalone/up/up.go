package up

import (
	"context"
	"errors"
	"io"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/apply"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// Run runs the fleet until ctx is done or the start fails, and then reports the instances that remain. Cancellation
// after the start is not an error.
func Run(ctx context.Context, types providertype.Table, stdout io.Writer) error {
	defer child.CatchSIGPIPE()()
	out := terminal.NewOutput(stdout)
	defer out.Close()
	cfg := settings.InForce()
	if err := checkMachine(ctx, cfg, ownedByUser, out); err != nil {
		return err
	}
	err := disk.WithSpace(folder.StateDir, func() error {
		return withFallback(ctx, cfg, out, func(cfg settings.Folder) error {
			return run(ctx, cfg, types, out)
		})
	})
	if _, startedByRun := statedir.At(folder.StateDir).BeforeRun(); startedByRun && IsInUse(err) {
		return errors.New(`"egressfleet run" has started this folder's fleet, and stops it after its last command; ` +
			`wait for that, or end it with "egressfleet down" in ` + folder.Here())
	}
	return err
}

func run(ctx context.Context, cfg settings.Folder, types providertype.Table, out io.Writer) error {
	f, err := open(ctx, cfg, types, out, ownedByUser)
	if err != nil {
		return err
	}
	defer f.Close()
	applied, err := f.Start(ctx)
	if err == nil {
		_, _ = io.WriteString(out, f.banner())
		f.announceReady(ctx, applied)
		<-ctx.Done()
	}
	killCtx, stop := supervisor.UntilNextSignal(ctx)
	defer stop()
	var proxies []v1.Proxy
	var proxiesErr error
	if hasProxies := err == nil || f.found.hasFleet; hasProxies {
		proxies, proxiesErr = f.lastProxies(killCtx)
	}
	f.Stop(killCtx)
	f.reportInstances(ctx, proxies, proxiesErr)
	return err
}

// announceReady has no timeout, because a stalled Pool recovers once its cause is fixed.
func (f *Fleet) announceReady(ctx context.Context, applied []manifest.Entry) {
	readiness := apply.Readiness{
		Read: func(ctx context.Context, e manifest.Entry) (manifest.Entry, error) {
			return apply.Read(ctx, f.current.Load().temporal, e)
		},
		CheckExits: f.processes.CheckExits,
		Logf:       f.logf,
	}
	if err := readiness.Await(ctx, applied); err == nil {
		f.logf("%s", apply.ReadyLine)
	}
}
