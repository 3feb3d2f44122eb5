// Command bench measures egressfleet against baselines taken in the same run. It prints a table
// followed by JSON lines, and fails if a limit is broken.
//
// `make bench` runs every part, and `make bench-NAME` runs the parts named NAME or NAME-*.
// `make bench-short` only checks that the parts work. See docs/internals/performance.md.
//
// Limits apply at a part's default size. The limit of 128 MiB of memory is a requirement. The
// others guard against regressions, and are set from the measured figures and their noise. Between
// runs, CPU times can differ by a factor of 1.8, and ratios by 0.3. The limits on CPU time must
// allow for that, so the close guards are the counts of allocations and system calls.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/testsuite/bench/broad"
	"github.com/egressfleet/egressfleet/testsuite/bench/cost"
	"github.com/egressfleet/egressfleet/testsuite/bench/create"
	"github.com/egressfleet/egressfleet/testsuite/bench/folder"
	"github.com/egressfleet/egressfleet/testsuite/bench/gateway"
	"github.com/egressfleet/egressfleet/testsuite/bench/inputs"
	"github.com/egressfleet/egressfleet/testsuite/bench/memory"
	"github.com/egressfleet/egressfleet/testsuite/bench/pacing"
	"github.com/egressfleet/egressfleet/testsuite/bench/pool"
	"github.com/egressfleet/egressfleet/testsuite/bench/replay"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/bench/scale"
	"github.com/egressfleet/egressfleet/testsuite/harness/outcome"
)

// parts lists the benchmarks in the order in which they run.
func parts() []runner.Part {
	return []runner.Part{
		memory.Part(), memory.Probes(),
		gateway.Tunnels(), gateway.Transfers(), gateway.Idle(), gateway.TLS(), gateway.Intercept(), gateway.Distance(),
		gateway.Counts(), gateway.Run(), folder.Start(), folder.Idle(),
		gateway.ResumeAnswers(), gateway.ResumeFile(), gateway.ResumeScrapy(),
		broad.Crawl(), broad.Growth(), broad.Small(), broad.Scrapy(), gateway.NewHosts(), pacing.Part(),
		create.Part(), cost.Part(), cost.Crawl(), cost.Detection(), pool.Part(), scale.Part(), replay.Part(),
		inputs.Part(),
	}
}

// subcommands are the entry points of the subprocesses that parts start.
var subcommands = map[string]func(ctx context.Context, args []string, out io.Writer) error{
	gateway.StubCommand: gateway.StubMain, gateway.GoproxyCommand: gateway.GoproxyMain,
	broad.CrawlerCommand: broad.CrawlerMain,
}

func main() {
	if len(os.Args) > 1 && subcommands[os.Args[1]] != nil {
		outcome.Main("bench", func(ctx context.Context, out io.Writer) (bool, error) {
			return true, subcommands[os.Args[1]](ctx, os.Args[2:], out)
		})
	}
	outcome.Main("bench", func(ctx context.Context, out io.Writer) (bool, error) { return run(ctx, out, os.Args[1:]) })
}

// run measures the named parts, or all of them, and reports whether their limits are met.
func run(ctx context.Context, out io.Writer, args []string) (bool, error) {
	opts, dir, names, err := parseArgs(args)
	if err != nil {
		return false, err
	}
	selected, err := selectParts(parts(), names)
	if err != nil {
		return false, err
	}
	var all []runner.Result
	var errs []error // a failed part does not stop the others
	for _, p := range selected {
		results, err := measure(ctx, p, opts, dir)
		all, errs = append(all, results...), append(errs, err)
	}
	checked, broken, err := runner.Print(out, all)
	_, _ = fmt.Fprintf(out, "bench: parts=%d figures=%d limits=%d broken=%d\n", len(selected), len(all), checked, broken)
	return broken == 0, errors.Join(append(errs, err)...)
}

func measure(ctx context.Context, p runner.Part, opts runner.Options, dir string) ([]runner.Result, error) {
	stop, err := startProfile(dir, p.Name)
	if err != nil {
		return nil, err
	}
	results, err := runner.Measure(ctx, p, opts)
	return results, errors.Join(err, stop())
}

// parseArgs parses the command line. dir is the profile directory, or "".
func parseArgs(args []string) (opts runner.Options, dir string, names []string, err error) {
	opts.Progress = os.Stderr
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.BoolVar(&opts.Short, "short", false, "run each part once at a small size, to check that it works")
	flags.IntVar(&opts.Runs, "runs", 0, "runs per size (default: set by each part)")
	flags.StringVar(&dir, "profile", "", "directory for CPU and memory profiles")
	const usage = "comma-separated sizes, such as 10,100,1000; most limits apply only to a part's own size"
	flags.Func("sizes", usage, func(text string) error {
		for field := range strings.SplitSeq(text, ",") {
			size, err := strconv.Atoi(field)
			if err != nil || size < 1 {
				return fmt.Errorf("invalid size %q; use a positive integer", field)
			}
			opts.Sizes = append(opts.Sizes, size)
		}
		return nil
	})
	if err := flags.Parse(args); err != nil {
		return opts, dir, nil, err
	}
	return opts, dir, flags.Args(), nil
}

// selectParts returns the parts that match names in their original order, or all if names is
// empty.
func selectParts(all []runner.Part, names []string) (selected []runner.Part, err error) {
	found := map[string]bool{}
	known := make([]string, len(all))
	for i, p := range all {
		known[i] = p.Name
		wanted := len(names) == 0
		for _, name := range names {
			if p.Name == name || strings.HasPrefix(p.Name, name+"-") {
				wanted, found[name] = true, true
			}
		}
		if wanted {
			selected = append(selected, p)
		}
	}
	for _, name := range names {
		if !found[name] {
			return nil, fmt.Errorf("unknown part %q; use one of %s", name, strings.Join(known, ", "))
		}
	}
	return selected, nil
}
