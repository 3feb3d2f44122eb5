// Package inputs measures how the cost of reading each input grows with its size.
package inputs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

const (
	// step is the factor between two sizes.
	step = 10
	// maxGrowth limits the cost of an item at the largest size, relative to the size before. Quadratic work would give
	// step. The rest is room for noise, and for data that outgrows the processor's caches.
	maxGrowth = 3

	// A small input is read repeatedly until it has used minCPU.
	minCPU = 200 * time.Millisecond
)

// multiples are the sizes, as multiples of the usual one.
var multiples = []int{1, step, step * step}

// input is one kind of input.
type input struct {
	name  string
	usual int // items
	// prepare makes an input of n items, and returns the work to measure. The work checks that it has read them all.
	prepare func(f *fixture, n int) (work, error)
}

type work func(context.Context) error

func (in input) figure(multiple int) string {
	return fmt.Sprintf("%s: %d", in.name, in.usual*multiple)
}

// Part returns the benchmark. Its sizes are fixed, because the largest are close to the inputs' limits.
func Part() runner.Part {
	var figures []runner.Figure
	for _, in := range all() {
		for _, multiple := range multiples {
			figures = append(figures, runner.Figure{Name: in.figure(multiple), Unit: "CPU ms"})
		}
		figures[len(figures)-1].Limit = runner.RatioAtMost(maxGrowth)
	}
	return runner.Part{
		Name: "inputs", Description: "the CPU time to read each input at 1, 10 and 100 times its usual size",
		Size: 1, ShortSize: 1, Figures: figures, Open: open,
	}
}

// fixture holds the prepared inputs.
type fixture struct {
	dir      string
	closers  []func()
	byFigure map[string]work
}

func open(context.Context, runner.Config) (runner.Fixture, error) {
	dir, err := os.MkdirTemp("", "bench-inputs-")
	if err != nil {
		return runner.Fixture{}, err
	}
	f := &fixture{dir: dir, byFigure: map[string]work{}}
	for _, in := range all() {
		for _, multiple := range multiples {
			f.byFigure[in.figure(multiple)], err = in.prepare(f, in.usual*multiple)
			if err != nil {
				return runner.Fixture{}, errors.Join(err, f.close())
			}
		}
	}
	return runner.Fixture{Run: f.run, Close: f.close}, nil
}

func (f *fixture) close() error {
	for _, closeOne := range f.closers {
		closeOne()
	}
	return os.RemoveAll(f.dir)
}

// run gives each size the baseline that linear growth from the size before would have.
func (f *fixture) run(ctx context.Context, _ int) (runner.Samples, error) {
	// Each new provider warns that it has no credentials.
	ctx = providers.WithLogger(ctx, slog.New(slog.DiscardHandler))
	samples := runner.Samples{}
	for _, in := range all() {
		var previous float64
		for _, multiple := range multiples {
			figure := in.figure(multiple)
			milliseconds, err := measure(ctx, f.byFigure[figure])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", figure, err)
			}
			samples[figure] = runner.Sample{Value: milliseconds, Baseline: step * previous}
			previous = milliseconds
		}
	}
	return samples, nil
}

// measure returns the mean CPU time of do.
func measure(ctx context.Context, do work) (milliseconds float64, _ error) {
	runtime.GC() // of the previous input
	start := cpuTime()
	for calls, batch := 0, 1; ; batch *= 2 {
		for range batch {
			if err := do(ctx); err != nil {
				return 0, err
			}
		}
		calls += batch
		if used := cpuTime() - start; used >= minCPU {
			return float64(used) / float64(time.Millisecond) / float64(calls), nil
		}
	}
}

// cpuTime returns the user and system time of this process, and of its children that have ended.
func cpuTime() (total time.Duration) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var used syscall.Rusage
		_ = syscall.Getrusage(who, &used) // it fails only for invalid arguments
		total += time.Duration(used.Utime.Nano() + used.Stime.Nano())
	}
	return total
}
