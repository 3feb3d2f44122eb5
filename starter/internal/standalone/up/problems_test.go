package up

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/temporal"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// enterUnapplied enters a new folder to which nothing has been applied, and whose Temporal never answers.
func enterUnapplied(t *testing.T) (temporal.Server, []manifest.Entry) {
	t.Helper()
	foldertest.Enter(t, "local")
	state, err := statedir.OpenFolder()
	require.NoError(t, err)
	t.Cleanup(func() { state.Close() })
	silent, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = silent.Close() })
	address, ok := silent.Addr().(*net.TCPAddr)
	require.True(t, ok)

	entries, err := settings.LoadPoolFile()
	require.NoError(t, err)
	return temporal.Server{State: state, Keys: &codec.Ring{}, Port: address.Port}, entries
}

// poolFileKinds does not wait for Temporal.
func poolFileKinds(t *testing.T, w *poolFileWatch, server temporal.Server) (kinds []string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, p := range w.problems(ctx, server) {
		kinds = append(kinds, p.Kind)
	}
	return kinds
}

func TestPoolFileWatch_ReportsAnUnappliedDocumentEveryTime(t *testing.T) {
	server, entries := enterUnapplied(t)
	var w poolFileWatch
	require.Empty(t, poolFileKinds(t, &w, server), "the start has not tried to apply it yet")
	w.begin(server.State, entries, false)
	for range 2 {
		require.Equal(t, []string{v1.ProblemUnappliedEdit}, poolFileKinds(t, &w, server))
	}
}

func TestPoolFileWatch_ReportsAWithheldFileOnlyOnceItIsEdited(t *testing.T) {
	server, entries := enterUnapplied(t)
	var w poolFileWatch
	w.begin(server.State, entries, true)
	require.Empty(t, poolFileKinds(t, &w, server), "applying it could create a second set of instances")

	foldertest.Edit(t, folder.PoolFile, "  replicas: ", "  replicas: 1")
	require.Equal(t, []string{v1.ProblemUnappliedEdit}, poolFileKinds(t, &w, server))
	foldertest.Edit(t, folder.PoolFile, "  replicas: ", "  replicaz: ")
	require.Equal(t, []string{v1.ProblemInvalidEdit}, poolFileKinds(t, &w, server))
}

func TestProcessProblems_TellAnOutageFromARestart(t *testing.T) {
	t.Parallel()
	now := time.Unix(1e9, 0)
	problems := func(h supervisor.History) []v1.FleetProblem {
		return processProblems(h, "The worker", "worker.log", status.WorkerDown("", ""), now)
	}
	require.Empty(t, problems(supervisor.History{}))

	h := supervisor.History{Failures: []time.Time{now.Add(-time.Minute)}, Latest: "exited with status 1"}
	restarted := problems(h)
	require.Len(t, restarted, 1)
	require.Equal(t, v1.ProblemProcessRestarted, restarted[0].Kind)

	h.DownSince = h.Failures[0]
	down := problems(h)
	require.Len(t, down, 1)
	require.Equal(t, v1.ProblemWorkerDown, down[0].Kind)
	require.Contains(t, down[0].Cause, h.Latest)
	require.Contains(t, down[0].Next, "worker.log")
}
