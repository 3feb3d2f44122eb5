// Package runner runs a benchmark several times at several sizes, compares it with a baseline
// from the same run, and checks the results against limits.
package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// Part is one benchmark.
type Part struct {
	Name        string // selected by `make bench-NAME`
	Description string // one sentence
	// Sizes are in ascending order. Estimating growth needs at least three.
	Sizes []int
	// SingleSizeReason is required if Sizes has only one entry.
	SingleSizeReason string
	// Runs is the number of runs per size. Zero means five.
	Runs    int
	Figures []Figure
	// Open sets up the fixture that all runs of one size share.
	Open func(ctx context.Context, size int) (Fixture, error)
}

// Figure is a quantity that every run of a part measures.
type Figure struct {
	Name string
	Unit string // of the value and of the baseline
	// Limit applies at AtSize, or at every size if AtSize is 0.
	Limit  Limit
	AtSize int
	// Growth limits the figure's growth exponent; see Exponent.
	Growth Limit
}

// Fixture is a part that has been set up at one size.
type Fixture struct {
	// Run returns one sample for each figure. iteration counts from 0 and is meant for
	// Alternate.
	Run   func(ctx context.Context, iteration int) (Samples, error)
	Close func() error // may be nil
}

// Samples holds the results of one run by figure name.
type Samples map[string]Sample

// Sample is one measurement. Baseline is 0 if there is none.
type Sample struct{ Value, Baseline float64 }

// ProfileEnv names the variable that holds the directory for subprocess profiles.
const ProfileEnv = "BENCH_PROFILE"

const defaultRuns = 5

// Alternate runs baseline and subject in sequence. It swaps their order on odd iterations, so
// that background load affects both equally.
func Alternate(iteration int, baseline, subject func() error) error {
	first, second := baseline, subject
	if iteration%2 == 1 {
		first, second = subject, baseline
	}
	if err := first(); err != nil {
		return err
	}
	return second()
}

// Options configures Measure.
type Options struct {
	Sizes    []int // overrides Part.Sizes if set
	Runs     int   // overrides Part.Runs if set
	Progress io.Writer
}

// Measure runs a part and returns the results for each size, followed by the growth exponents.
// On error it also returns the results of the completed sizes.
func Measure(ctx context.Context, p Part, opts Options) ([]Result, error) {
	if len(opts.Sizes) == 0 {
		opts.Sizes = p.Sizes
	}
	if opts.Runs == 0 {
		opts.Runs = p.Runs
	}
	if opts.Runs == 0 {
		opts.Runs = defaultRuns
	}
	var all []Result
	for _, size := range opts.Sizes {
		runs, err := measureSize(ctx, p, size, opts)
		if err != nil {
			return all, fmt.Errorf("%s at %d: %w", p.Name, size, err)
		}
		for _, f := range p.Figures {
			all = append(all, evaluate(p.Name, size, f, samplesOf(runs, f.Name)))
		}
	}
	return append(all, growthResults(p, all)...), nil
}

func measureSize(ctx context.Context, p Part, size int, opts Options) (runs []Samples, err error) {
	fixture, err := p.Open(ctx, size)
	if err != nil {
		return nil, err
	}
	if fixture.Close != nil {
		defer func() { err = errors.Join(err, fixture.Close()) }()
	}
	for iteration := range opts.Runs {
		start := time.Now()
		samples, err := fixture.Run(ctx, iteration)
		if err != nil {
			return nil, err
		}
		if err := checkComplete(p, samples); err != nil {
			return nil, err
		}
		_, _ = fmt.Fprintf(opts.Progress, "%s at %d: run %d of %d took %s\n", p.Name, size, iteration+1, opts.Runs,
			time.Since(start).Round(time.Millisecond))
		runs = append(runs, samples)
	}
	return runs, nil
}

// checkComplete requires exactly the declared figures. A missing sample would count as 0 and
// could pass its limit.
func checkComplete(p Part, samples Samples) error {
	for _, f := range p.Figures {
		if _, measured := samples[f.Name]; !measured {
			return fmt.Errorf("figure %q was not measured", f.Name)
		}
	}
	if len(samples) != len(p.Figures) {
		return fmt.Errorf("measured %d figures, but the part declares %d", len(samples), len(p.Figures))
	}
	return nil
}

func samplesOf(runs []Samples, figure string) []Sample {
	out := make([]Sample, len(runs))
	for i, run := range runs {
		out[i] = run[figure]
	}
	return out
}
