//go:build integration && linux

package kubernetes

import (
	"context"
	"flag"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
)

const (
	timeout = 5 * time.Minute
	tick    = 100 * time.Millisecond
)

const (
	wantKwok = 500
	wantReal = 20
)

// totals collects the counts for the summary line.
var totals struct{ kwok, real, duplicates, left, rules atomic.Int64 }

func TestMain(m *testing.M) {
	flag.Parse()
	if err := kubelab.Prepare(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(kubelab.Isolated(func() int { return summarize(m.Run()) }))
}

// summarize prints the totals of a full run and returns its exit code. Unexpected totals fail
// the run even if every test passed.
func summarize(code int) int {
	if code != 0 || isPartialRun() {
		return code
	}
	fmt.Printf("kubernetes: kwok_pods=%d real_pods=%d duplicates=%d left_pods=%d rbac_rules=%d\n", totals.kwok.Load(),
		totals.real.Load(), totals.duplicates.Load(), totals.left.Load(), totals.rules.Load())
	if totals.kwok.Load() != wantKwok || totals.real.Load() != wantReal || totals.rules.Load() == 0 ||
		totals.duplicates.Load()+totals.left.Load() != 0 {
		return 1
	}
	return 0
}

func isPartialRun() bool {
	run := flag.Lookup("test.run")
	return run != nil && run.Value.String() != ""
}
