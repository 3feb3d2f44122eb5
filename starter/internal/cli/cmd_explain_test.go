package cli

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/explain"
)

func TestExplain_PrintsParagraphs(t *testing.T) {
	t.Parallel()
	out, errOut, code := run(t.Context(), fleetOfThree(), "", "explain", "waits")
	require.Zero(t, code, errOut)
	require.Equal(t, `Now:  default/waits is Pending: it has no instance yet.
      It is not listed in discovery.
      Its spec is at generation 1, but only generation 0 has been processed.
Why:  The backend is out of capacity or quota (QuotaExceeded). Details: “no more”.
Next: It tries again in 4 minutes, at 2026-01-31 12:04:00 UTC. If a quota is used up, raise it or
      free some. If the machine type is sold out, wait, or choose another type or location in
      spec.placement.
`, out)
}

func TestExplain_PrintsJSON(t *testing.T) {
	t.Parallel()
	out, errOut, code := run(t.Context(), fleetOfThree(), "", "explain", "runs", "-o", "json")
	require.Zero(t, code, errOut)
	require.NotContains(t, out, "hunter2")
	var e explain.Explanation
	require.NoError(t, json.Unmarshal([]byte(out), &e))
	require.Contains(t, e.Now[0], "default/runs is Running")
	require.NotEmpty(t, e.Why)
	require.NotEmpty(t, e.Next)
}

func TestExplain_HandlesMissingWorkerAndProxy(t *testing.T) {
	t.Parallel()
	f := fleetOfThree()
	f.noWorker = true
	out, errOut, code := run(t.Context(), f, "", "explain", "runs")
	require.Contains(t, out, "default/runs is Running")
	require.Contains(t, errOut, "egressfleet: timeline: the fleet is unavailable")
	require.Equal(t, exitUnavailable, code)
	_, errOut, code = run(t.Context(), f, "", "explain", "missing")
	require.Equal(t, "egressfleet: explain default/missing: no such proxy: default/missing\n", errOut)
	require.Equal(t, exitNotFound, code)
}
