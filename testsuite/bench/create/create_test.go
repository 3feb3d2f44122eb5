package create

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

// This catches an outdated baseline workflow without a full benchmark run.
func TestPart_RunsAtSmallSize(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs a real Temporal")
	}
	devserver.Need(t)
	t.Parallel()
	results, err := runner.Measure(t.Context(), Part(), runner.Options{Sizes: []int{3}, Runs: 1, Progress: io.Discard})
	require.NoError(t, err)
	for _, r := range results {
		if r.Bench != "create "+cpuDatabase && r.Bench != "create delete, "+cpuDatabase {
			require.Positive(t, float64(r.Baseline), r.Bench)
		}
	}
}

func TestOpen_RejectsInvalidProcessList(t *testing.T) {
	t.Setenv(EnvTemporal, "127.0.0.1:1")
	t.Setenv(EnvProcesses, "server=x")
	_, err := Part().Open(t.Context(), runner.Config{Size: 1})
	require.ErrorContains(t, err, EnvProcesses)
}
