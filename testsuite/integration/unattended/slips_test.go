//go:build tools

package unattended

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

func TestRun_ReportsASlipAndCreatesNothingFromOldFiles(t *testing.T) {
	t.Parallel()
	messages := make(chan string, 100)
	hook := testsite.Start(t, testsite.Options{Answer: func(_ http.ResponseWriter, r *http.Request, _ testsite.Visit) {
		text, _ := io.ReadAll(r.Body)
		messages <- string(text)
	}})
	f := fleettest.NewFolder(t, "--provider", "local")
	f.Write("egressfleet.yaml", f.Read("egressfleet.yaml")+"notify: {url: '"+hook.Plain.URL+"/topic'}\n")
	withSlip := func(file string, run func()) {
		t.Helper()
		valid := f.Read(file)
		f.Write(file, valid+"  slip: [\n")
		run()
		require.Len(t, messages, 1, file)
		require.Contains(t, <-messages, file)
		f.Write(file, valid)
	}
	requireEachSlipFails := func() {
		t.Helper()
		for _, file := range []string{"tokens.yaml", "providers.yaml", "pool.yaml", "egressfleet.yaml"} {
			withSlip(file, func() {
				out, err := f.TryRun("egressfleet", "run", "--", "true")
				require.ErrorContains(t, err, "exit status 125", out)
				require.NotRegexp(t, `deleted [1-9]`, out)
				require.Empty(t, f.Instances())
			})
		}
	}
	crawl := fleettest.RunOfOnePage(t)
	f.CLI(crawl...)
	requireEachSlipFails()

	f.StartFleet("up").Interrupt()
	withSlip("egressfleet.yaml", func() {
		require.Equal(t, 1, strings.Count(f.CLI(crawl...), "WARNING: The edited settings"))
	})

	f.Edit("pool.yaml", "replicas: 2", "replicas: 4")
	withSlip("egressfleet.yaml", func() { f.CLIFails(crawl...) })
	require.Len(t, f.Instances(), 2)

	up := f.StartFleet("up")
	f.CLI("scale", "default", "--replicas", "0", "--wait")
	fleettest.Eventually(t, func() bool { return !strings.Contains(f.CLI("get"), "default-") })
	up.Interrupt()
	requireEachSlipFails()

	f.CLI("down")
	require.NoFileExists(t, f.Path("state/gateway/last-good.json"))
}

func TestUp_AnnouncesAndResolvesEachSlipOnce(t *testing.T) {
	t.Parallel()
	f := fleettest.NewSupervised(t)
	f.Start()
	files := map[string]string{
		"pool.yaml": "pool.yaml", "providers.yaml": "providers file", "egressfleet.yaml": "settings file",
	}
	for file, name := range files {
		f.ExpectOutput("WARNING: The edited "+name, func() { f.Write(file, f.Read(file)+"\nslip: [\n") })
	}
	for file, name := range files {
		f.ExpectOutput("resolved: The edited "+name, func() { f.Edit(file, "\nslip: [\n", "") })
	}
	_, printed, _ := strings.Cut(f.Up.Log.String(), "egressfleet is ready\n")
	require.Equal(t, len(files), strings.Count(strings.ToLower(printed), "warning"), printed)
	require.Equal(t, len(files), strings.Count(printed, "resolved"), printed)
}
