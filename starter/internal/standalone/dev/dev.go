package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/recorder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/temporal"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// Run starts the fleet and blocks until ctx is done or a child exits. Cancellation after startup
// is not an error. Progress is written to stdout.
func Run(ctx context.Context, s Settings, keys *codec.Ring, stdout io.Writer) error {
	defer child.CatchSIGPIPE()()
	out := terminal.NewOutput(stdout)
	defer out.Close()
	return disk.WithSpace(s.dir, func() error { return runSamples(ctx, s, keys, out) })
}

func runSamples(ctx context.Context, s Settings, keys *codec.Ring, out io.Writer) error {
	state, err := statedir.OpenDev(s.dir)
	if err != nil {
		return err
	}
	defer state.Close()

	if err := errors.Join(s.CheckFree(ctx), s.findPrograms(ctx), s.checkSamples(ctx), s.check()); err != nil {
		return err
	}
	if err := s.removeStaleState(state, s.types); err != nil {
		return err
	}

	record := func() error { return s.record(state, s.types) }
	if err := record(); err != nil {
		return err
	}

	r, err := newRunner(ctx, s, state, keys, out)
	if err != nil {
		return err
	}
	defer disk.Watch(ctx, state.Root(), r.logf)()
	stopRecording := recorder.Follow(s.providersPath(state), record, r.logf)
	err = supervisor.Explain(ctx, r.run(ctx))

	r.stop(ctx)
	stopRecording()
	left := r.removeEphemeralState(ctx)
	if err == nil {
		r.logf("%s", s.exitMessage())
	}
	return errors.Join(err, left)
}

func (s Settings) checkSamples(ctx context.Context) error {
	entries, err := s.samples()
	if err != nil {
		return err
	}
	proxies, _ := manifest.Split(entries)
	return checkSamplePorts(ctx, s.samplesFile(), proxies)
}

// runner is one call of Run.
type runner struct {
	out       io.Writer
	settings  Settings
	state     *statedir.Dir
	temporal  temporal.Server
	processes *supervisor.Supervisor
	beside    *child.Process   // backend program, or nil
	applied   []manifest.Entry // the manifest without the objects that the user has deleted
}

func newRunner(
	ctx context.Context, s Settings, state *statedir.Dir, keys *codec.Ring, out io.Writer,
) (_ *runner, err error) {
	server := temporal.Server{
		Program: s.programs.temporal, State: state, Port: s.Temporal.Number, Keys: keys, WebUI: temporal.NewWebUI(),
	}
	worker := supervisor.Worker{
		Program: s.programs.worker, SettingsFile: state.Path(statedir.WorkerFile), Environ: workerEnv(os.Environ()),
	}
	r := &runner{out: out, settings: s, state: state, temporal: server}
	r.processes, err = supervisor.Open(ctx, supervisor.Config{Temporal: server, Worker: worker, Ports: s.Ports}, r.logf)
	return r, err
}

func (r *runner) logf(format string, args ...any) {
	_, _ = fmt.Fprintf(r.out, format+"\n", args...)
}

// run starts everything, and returns when ctx is done or a child has exited.
func (r *runner) run(ctx context.Context) error {
	if err := r.processes.PrepareDatabase(ctx); err != nil {
		return err
	}
	if err := r.startBackend(); err != nil {
		return err
	}
	if r.beside != nil {
		var stop func()
		ctx, stop = r.beside.Watch(ctx)
		defer stop()
	}
	err := r.runSteps(ctx, []wait.Step{
		{Name: "starting the Temporal dev server", Timeout: child.StartTimeout, Do: r.processes.StartTemporal},
		{Name: "starting the worker", Timeout: child.StartTimeout, Do: r.startWorker},
	})
	ctx, stop := r.processes.Watch(ctx)
	defer stop()
	if err == nil {
		err = r.serveSamples(ctx)
	}
	if exit, ok := errors.AsType[*child.ExitError](context.Cause(ctx)); ok {
		return exit
	}
	return err
}

// serveSamples prints the banner when the samples work, and then waits until ctx is done.
func (r *runner) serveSamples(ctx context.Context) error {
	err := r.runSteps(ctx, []wait.Step{
		{Name: "applying the samples", Timeout: time.Minute, Do: r.applySamples},
		{Name: "waiting until the gateway reaches them", Timeout: 3 * time.Minute, Do: r.waitSamples},
	})
	if err != nil {
		return err
	}
	if err := r.printBanner(ctx); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

func (r *runner) runSteps(ctx context.Context, steps []wait.Step) error {
	for _, step := range steps {
		if err := step.Run(ctx, r.logf); err != nil {
			return err
		}
	}
	return nil
}

// stop stops the children. A second Ctrl-C kills them.
func (r *runner) stop(ctx context.Context) {
	killCtx, stop := supervisor.UntilNextSignal(ctx)
	defer stop()
	r.processes.Stop(killCtx)
	if r.beside != nil && !r.beside.Exited() {
		r.logf("stopping %s …", r.beside.Name)
		r.beside.Stop(killCtx, backendStopTimeout)
	}
}
