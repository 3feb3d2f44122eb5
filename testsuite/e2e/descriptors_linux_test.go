package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestUp_BlamesNoFileForALackOfDescriptors(t *testing.T) {
	t.Parallel()
	f := fleettest.NewSupervised(t)
	f.Setenv("EGRESSFLEET_GATEWAY_UPSTREAMS_FILE", f.Write("list", "127.0.0.1:9\n"))
	f.Start()
	statusURL := fleettest.LocalURL(f.APIPort) + "/v1/status"
	f.GetAsAdmin(statusURL) // this connection stays open, so that the worker need not accept another

	worker := f.PID(fleettest.WorkerProgram)
	var limit unix.Rlimit
	require.NoError(t, unix.Prlimit(worker, unix.RLIMIT_NOFILE, nil, &limit))
	require.NoError(t, unix.Prlimit(worker, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: limit.Max}, nil))
	f.Edit("egressfleet.yaml", "  port: 8888", "  port: 8888\n  maxHeaderBytes: 2048")

	f.CLI("scale", "default", "--replicas", "1") // which makes the Pool read its secrets again
	reads := time.Tick(reload.Interval)
	for range 10 { // a failed read would count as an edit after reload.Quiet
		<-reads
		status := f.GetAsAdmin(statusURL)
		require.Contains(t, status, v1.ProblemTooManyOpenFiles)
		require.NotContains(t, status, v1.ProblemInvalidEdit)
		require.NotContains(t, status, v1.ProblemListFailing)
		require.NotContains(t, f.CLI("explain", "pool", "default"), "secret")
	}

	require.NoError(t, unix.Prlimit(worker, unix.RLIMIT_NOFILE, &limit, nil))
	f.WaitOutput("applied the edited settings")
	require.NotContains(t, f.GetAsAdmin(statusURL), v1.ProblemTooManyOpenFiles)
}
