// Command chaos breaks everything at once, and judges what is left: clients make,
// change, replace, hold and delete proxies while the worker processes are killed, the
// Temporal server goes away, and the backend fails in every way that it may. It may
// import every room. Start reading at world.run, then judge.go, which says what
// counts. `make chaos` runs it; its last line is the outcome.
package main

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/outcome"
)

// Environment variables that reproduce a run.
const (
	envSeed       = "CHAOS_SEED"
	envOperations = "CHAOS_OPERATIONS"
)

const (
	defaultOperations = 800
	minOperations     = proxies // one create per proxy
)

func main() {
	if len(os.Args) == 4 && os.Args[1] == roleWorker {
		if err := runWorker(os.Args[2], os.Args[3]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	outcome.Main("chaos", play)
}

// play runs once and prints the outcome as the last line. A run that is not clean keeps
// its files.
func play(ctx context.Context, out io.Writer) (passed bool, err error) {
	s, err := parseSettings(os.Getenv)
	if err != nil {
		return false, err
	}
	dir, err := os.MkdirTemp("", "chaos-")
	if err != nil {
		return false, err
	}
	w := &suite{settings: s, out: out, dir: dir}
	w.logf("%s=%d %s=%d; files of this run: %s", envSeed, s.Seed, envOperations, s.Operations, dir)
	start := time.Now()
	v, err := w.run(ctx)
	if err != nil {
		return false, err
	}
	passed = w.conclude(v, time.Since(start))
	if passed {
		err = os.RemoveAll(dir)
	}
	return passed, err
}

// conclude prints what is wrong with a run, and reports whether it is nothing.
func (w *suite) conclude(v result, elapsed time.Duration) (passed bool) {
	injector := w.coverageGaps()
	passed = v.passed() && len(injector) == 0
	for _, line := range v.Violations {
		w.logf("%s", line)
	}
	for _, failure := range injector {
		w.logf("this run proves too little: %s", failure)
	}
	if !passed {
		w.logf("%s=%d plans the same again; the files of this run stay in %s", envSeed, w.Seed, w.dir)
	}
	w.logf("took %s", elapsed.Round(time.Second))
	w.logf("chaos: operations=%d kills=%d duplicates=%d leaks=%d lost=%d",
		w.accepted.Load(), w.kills.Load(), v.Duplicates, v.Leaks, v.Lost)
	return passed
}

// shortcomings says what a run did not have that it should have had.
func (w *suite) coverageGaps() (injector []string) {
	if n := w.kills.Load(); n < minKills {
		injector = append(injector, fmt.Sprintf("%d workers were killed, at least %d have to be", n, minKills))
	}
	if n := w.accepted.Load(); n < min(minAccepted, int64(w.Operations)) {
		injector = append(injector, fmt.Sprintf("%d operations of %d were accepted, at least %d have to be",
			n, w.Operations, minAccepted))
	}
	for _, name := range w.backend.missing() {
		injector = append(injector, "the backend never had: "+name)
	}
	return injector
}

// parseSettings reads the environment. The seed defaults to a random value.
func parseSettings(env func(string) string) (s settings, err error) {
	s.Operations = defaultOperations
	if text := env(envOperations); text != "" {
		if s.Operations, err = strconv.Atoi(text); err != nil || s.Operations < minOperations {
			return s, fmt.Errorf("%s: %q is invalid; use an integer of at least %d", envOperations, text, minOperations)
		}
	}
	if text := env(envSeed); text != "" {
		if s.Seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			return s, fmt.Errorf("%s: %q is invalid; use a non-negative integer", envSeed, text)
		}
		return s, nil
	}
	var raw [4]byte
	_, _ = rand.Read(raw[:])
	s.Seed = uint64(binary.LittleEndian.Uint32(raw[:]))
	return s, nil
}
