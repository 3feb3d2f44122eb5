package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

func statusAPI(t *testing.T, s v1.FleetStatus) string {
	t.Helper()
	return apiFlag(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(s) }))
}

func sampleStatus(problems int) v1.FleetStatus {
	s := v1.FleetStatus{
		At: noon, ProxyURL: "http://0.0.0.0:8888", Proxies: 3, ReadyProxies: 3, MonthlyCost: "30.00 USD a month",
		Pools: []v1.PoolSummary{
			{Namespace: "default", Name: "shop", Phase: v1.PoolReady, ReadyReplicas: 3, DesiredReplicas: 3},
		},
		Traffic: &v1.Traffic{
			RecentRequests: []int64{200}, RecentFailures: []int64{4}, ReceivedBytes: 2e9, Cost: map[string]float64{"USD": 0.2},
		},
	}
	for i := range problems {
		s.Problems = append(s.Problems, v1.FleetProblem{
			Severity: v1.SeverityCritical, Summary: fmt.Sprint("problem ", i), Since: noon.Add(-5 * time.Minute),
			Cause: "It broke\x1b[2J.", Next: strings.Repeat("Fix it. ", 12),
		})
	}
	return s
}

func TestStatus_SaysThatAllIsWell(t *testing.T) {
	t.Parallel()
	out, errOut, code := runLine(t, nil, "status"+statusAPI(t, sampleStatus(0)))
	require.Zero(t, code, errOut)
	require.Equal(t, `Proxy URL  http://127.0.0.1:8888
Pools      shop: Ready, 3 of 3 ready
Traffic    200 requests in the last 10 minutes, 2% failed; 2 GB in all
Cost       30.00 USD a month; 0.20 USD for the traffic so far

All is well.
`, out)
}

func TestStatus_SuggestsNoHigherRateForASiteWithAProblem(t *testing.T) {
	t.Parallel()
	for troubled, suggests := range map[string]bool{"shop.example": false, "news.example": true} {
		s := sampleStatus(1)
		s.Limits.HeldSite = "shop.example"
		s.Problems[0].Site = troubled
		out, _, _ := runLine(t, nil, "status"+statusAPI(t, s))
		require.Equal(t, suggests, strings.Contains(out, "Pace"), out)
	}
}

func TestStatus_FailsWithAProblemInEachFormat(t *testing.T) {
	t.Parallel()
	api := statusAPI(t, sampleStatus(1))
	for format, want := range map[string]string{
		"table": `\nCRITICAL +problem 0 \(for 5m\)\n  Cause +It broke[^\x1b]*\n  Next +Fix it`,
		"json":  `"summary": "problem 0"`,
	} {
		out, errOut, code := runLine(t, nil, "status -o "+format+api)
		require.Equal(t, exitFailure, code)
		require.Empty(t, errOut)
		require.Regexp(t, want, out)
	}
}

func TestStatus_FitsOneScreen(t *testing.T) {
	t.Parallel()
	s := sampleStatus(30)
	for i := range 9 {
		s.Pools = append(s.Pools, v1.PoolSummary{Namespace: "crawl", Name: fmt.Sprint("p", i), Phase: v1.PoolIdle})
	}
	s.Pools[9].Phase = v1.PoolStalled
	api := statusAPI(t, s)
	screen := terminal.Screen{Width: 80, Height: 24}
	out, _, _ := runOnScreen(t.Context(), screen, "status"+api)
	require.Less(t, strings.Count(out, "\n"), screen.Height)
	for line := range strings.Lines(out) {
		require.LessOrEqual(t, utf8.RuneCountInString(strings.TrimSuffix(line, "\n")), screen.Width)
	}
	require.Regexp(t,
		`(?s)Pools +crawl/p8: Stalled.*and 7 more.*problem 0 [^\n]*\n  Cause.*problem 3.*all 30 problems`, out)

	out, _, _ = runOnScreen(t.Context(), screen, "status -o wide"+api)
	require.Equal(t, 30, strings.Count(out, "Cause"))
}

func TestStatus_ReadsTemporalIfTheAPIIsDown(t *testing.T) {
	t.Parallel()
	api := apiFlag(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	out, _, code := runLine(t, fleetWithPool("shop-1"), "status --temporal-address 127.0.0.1:1"+api)
	require.Equal(t, exitUnavailable, code)
	require.Regexp(t, `(?s)^Pools +shop: Ready.*CRITICAL +The worker does not answer`, out)

	out, _, code = runLine(t, fleetWithPool("shop-1"), "status"+api)
	require.Equal(t, exitUnavailable, code)
	require.NotContains(t, out, "shop", "the default Temporal may be another fleet's")
}

func TestStatus_WarnsOfVMsUnlessAStoppedFolderCanHaveNone(t *testing.T) {
	const noProviders = "providers: []"
	const lostBackend = `{"version": 2, "files": [{"path": "gone.yaml", "entries": [
		{"Name": "eu", "Type": "hetzner", "Block": {"tokenFile": "token"}}]}]}`
	for name, c := range map[string]struct {
		providers, record string
		warns             bool
	}{
		"only a list":            {noProviders, `{"version": 2}`, false},
		"a provider":             {"providers: [{name: a, type: local, local: {dir: a}}]", `{"version": 2}`, true},
		"invalid providers file": {"providers: [", `{"version": 2}`, true},
		"removed provider":       {noProviders, lostBackend, true},
		"partial record":         {noProviders, `{"version": 2, "partial": true}`, true},
		"damaged record":         {noProviders, `{`, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			require.NoError(t, os.WriteFile("list.txt", []byte("127.0.0.1:3128\n"), 0o600))
			_, stderr, code := run(t.Context(), nil, "", "init", "crawl", "--list", "list.txt")
			require.Zero(t, code, stderr)
			t.Chdir("crawl")
			require.NoError(t, os.WriteFile("providers.yaml", []byte(c.providers), 0o600))
			require.NoError(t, os.MkdirAll(folder.StateDir, 0o700))
			require.NoError(t, os.WriteFile(statedir.At(folder.StateDir).Path(statedir.RecordFile), []byte(c.record), 0o600))

			out, stderr, _ := run(t.Context(), nil, "", "status")
			require.Contains(t, out, "is not running", stderr)
			require.Equal(t, c.warns, strings.Contains(out, "billed"), out)
		})
	}
}

func TestStatus_NamesAWrongTokenOrAddress(t *testing.T) {
	t.Parallel()
	for response, want := range map[int]string{
		http.StatusUnauthorized: "--api-token-file", http.StatusNotFound: "upgrade", http.StatusOK: "is not the API",
	} {
		api := apiFlag(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(response)
			_, _ = w.Write([]byte("{}"))
		}))
		out, errOut, code := runLine(t, nil, "status"+api)
		require.Equal(t, exitFailure, code)
		require.Empty(t, out)
		require.Contains(t, errOut, want)
	}
}
