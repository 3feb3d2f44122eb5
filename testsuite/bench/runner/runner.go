// Package runner runs a benchmark several times, compares it with a baseline from the same run, and
// checks the results against limits.
package runner

import (
	"cmp"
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
	// Size is the size that the limits apply to. ShortSize replaces it in a short run.
	Size, ShortSize int
	// Runs is the number of runs. Zero means three.
	Runs    int
	Figures []Figure
	// Open sets up the fixture that all runs share.
	Open func(ctx context.Context, c Config) (Fixture, error)
}

// Config is what a part is opened with.
type Config struct {
	Size int
	// Short asks for short waits. A short run shows that the part works; its timings mean nothing.
	Short bool
}

// Figure is a quantity that every run of a part measures.
type Figure struct {
	Name string
	Unit string // of the value and of the baseline
	// Limit is checked in a full run at the part's Size.
	Limit Limit
	// Always checks Limit in a short run and at other sizes too. It suits a limit that a smaller
	// size or a busy machine cannot break.
	Always bool
}

// Fixture is a part that has been set up.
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

const defaultRuns = 3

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
	Short    bool  // run once at Part.ShortSize, with short waits
	Sizes    []int // overrides the size if set
	Runs     int   // overrides the number of runs if set
	Progress io.Writer
}

// withDefaults fills in the sizes and runs that were not overridden.
func (o Options) withDefaults(p Part) Options {
	size, runs := p.Size, cmp.Or(p.Runs, defaultRuns)
	if o.Short {
		size, runs = p.ShortSize, 1
	}
	if len(o.Sizes) == 0 {
		o.Sizes = []int{size}
	}
	o.Runs = cmp.Or(o.Runs, runs)
	return o
}

// Measure runs a part and returns its results. On error it returns those of the completed sizes.
func Measure(ctx context.Context, p Part, opts Options) ([]Result, error) {
	opts = opts.withDefaults(p)
	var all []Result
	for _, size := range opts.Sizes {
		runs, err := measureSize(ctx, p, size, opts)
		if err != nil {
			return all, fmt.Errorf("%s at %d: %w", p.Name, size, err)
		}
		full := size == p.Size && !opts.Short
		for _, f := range p.Figures {
			if !full && !f.Always {
				f.Limit = Limit{}
			}
			all = append(all, evaluate(p.Name, size, f, samplesOf(runs, f.Name)))
		}
	}
	return all, nil
}

func measureSize(ctx context.Context, p Part, size int, opts Options) (runs []Samples, err error) {
	_, _ = fmt.Fprintf(opts.Progress, "%s at %d: %s\n", p.Name, size, p.Description)
	opened := time.Now()
	fixture, err := p.Open(ctx, Config{Size: size, Short: opts.Short})
	if err != nil {
		return nil, err
	}
	if fixture.Close != nil {
		defer func() { err = errors.Join(err, fixture.Close()) }()
	}
	for iteration := range opts.Runs {
		samples, err := fixture.Run(ctx, iteration)
		if err != nil {
			return nil, err
		}
		if err := checkComplete(p, samples); err != nil {
			return nil, err
		}
		_, _ = fmt.Fprintf(opts.Progress, "%s at %d: run %d of %d ended after %s\n", p.Name, size, iteration+1, opts.Runs,
			time.Since(opened).Round(time.Second))
		runs = append(runs, samples)
	}
	return runs, nil
}

// checkComplete requires exactly the declared figures. A missing sample would count as 0 and
// could pass its limit. A value that is not finite, such as the median of nothing, is missing too.
func checkComplete(p Part, samples Samples) error {
	for _, f := range p.Figures {
		if s, measured := samples[f.Name]; !measured || !Number(s.Value).finite() {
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
