// Package folder measures a fleet folder on the real programs: how long `run` keeps its user waiting, and what `up`
// uses while nothing happens.
package folder

import (
	"cmp"
	"context"
	"errors"
	"os/exec"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

const (
	onNew     = "without instances"
	onReady   = "on a fleet that has just become ready"
	onRunning = "on a running fleet"
	onStopped = "on a stopped fleet with instances"

	diskWrites = "disk writes"
	memory     = "RSS of up, the worker and Temporal"
	cpu        = "CPU"
)

type measurement func(context.Context, *Fleet, runner.Config) (runner.Samples, error)

// newPart returns a part whose size is the number of proxies. Each run has a new folder.
func newPart(name, description string, figures []runner.Figure, measure measurement) runner.Part {
	const proxies = 4
	open := func(_ context.Context, c runner.Config) (runner.Fixture, error) {
		return runner.Fixture{Run: func(ctx context.Context, _ int) (_ runner.Samples, err error) {
			f := new(Fleet)
			defer func() { err = errors.Join(err, f.Close(ctx)) }()
			if err := f.CreateLocal(ctx, c.Size); err != nil {
				return nil, err
			}
			return measure(ctx, f, c)
		}}, nil
	}
	return runner.Part{
		Name: "folder-" + name, Description: description, Figures: figures, Size: proxies, ShortSize: proxies, Open: open,
	}
}

// Start measures `run -- true`, from its start to its exit.
func Start() runner.Part {
	return newPart("start", "Time of `run -- true` with local proxies.", []runner.Figure{
		{Name: onNew, Unit: "s", Limit: runner.AtMost(5)},
		{Name: onReady, Unit: "s", Limit: runner.AtMost(2)}, // the gateway's view may be a second behind
		{Name: onRunning, Unit: "s", Limit: runner.AtMost(1)},
		{Name: onStopped, Unit: "s", Limit: runner.AtMost(3)},
	}, measureStart)
}

func measureStart(ctx context.Context, f *Fleet, _ runner.Config) (runner.Samples, error) {
	samples := runner.Samples{}
	timeRun := func(figure string) error {
		seconds, err := runner.Timed(func() error { return runTrue(ctx, f) })
		samples[figure] = runner.Sample{Value: seconds}
		return err
	}
	if err := timeRun(onNew); err != nil {
		return nil, err
	}
	if err := f.Start(ctx); err != nil {
		return nil, err
	}
	for _, figure := range []string{onReady, onRunning} {
		if err := timeRun(figure); err != nil {
			return nil, err
		}
	}
	if err := f.up.Terminate(syscall.SIGTERM, program.StopTimeout); err != nil {
		return nil, err
	}
	return samples, timeRun(onStopped)
}

// runTrue expects the exit code of a run whose command gets no page.
func runTrue(ctx context.Context, f *Fleet) error {
	const noPageServed = 123
	err := f.Run(ctx, "run", "--", "true")
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == noPageServed {
		return nil
	}
	return cmp.Or(err, errors.New("egressfleet run has exited with 0, although it has served no page"))
}

// Idle measures a fleet without traffic.
func Idle() runner.Part {
	part := newPart("idle", "Disk writes, memory and CPU of `up` at rest.", []runner.Figure{
		{Name: diskWrites, Unit: "MB in 4 minutes", Limit: runner.AtMost(13)},
		{Name: memory, Unit: "MiB"},
		{Name: cpu, Unit: "cores"},
	}, measureIdle)
	part.Runs = 1
	return part
}

func measureIdle(ctx context.Context, f *Fleet, c runner.Config) (runner.Samples, error) {
	const period = 4 * time.Minute // a whole number of health rounds, drift sweeps and provider checks
	settle, duration := time.Minute, period
	if c.Short {
		settle, duration = 0, 5*time.Second
	}
	if err := f.Start(ctx); err != nil {
		return nil, err
	}
	if err := sleep.For(ctx, settle); err != nil {
		return nil, err
	}
	pids, err := f.processes()
	if err != nil {
		return nil, err
	}
	before, err := totalsOf(pids)
	if err != nil {
		return nil, err
	}
	if err := sleep.For(ctx, duration); err != nil {
		return nil, err
	}
	after, err := totalsOf(pids)
	return runner.Samples{
		diskWrites: {Value: float64(after.written-before.written) / 1e6 * float64(period/duration)},
		memory:     {Value: float64(after.rss) / (1 << 20)},
		cpu:        {Value: (after.cpu - before.cpu).Seconds() / duration.Seconds()},
	}, err
}

type totals struct {
	written, rss int64 // bytes
	cpu          time.Duration
}

func totalsOf(pids []int) (sum totals, _ error) {
	for _, pid := range pids {
		u, err := usage.Of(pid)
		if err != nil {
			return sum, err
		}
		written, err := usage.Written(pid)
		if err != nil {
			return sum, err
		}
		sum.written += written
		sum.rss += u.RSS
		sum.cpu += u.CPU()
	}
	return sum, nil
}
