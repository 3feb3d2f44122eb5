package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// The suite "run" has every client and every ending.
func TestRun_SharesTheFleetAndDeletesItAfterTheLastCommand(t *testing.T) {
	t.Parallel()
	site := testsite.Start(t, testsite.Options{}).Plain
	f := fleettest.NewFolder(t, "--provider", "local")
	proxyURL := regexp.MustCompile(`proxy (http://\S+)\n`)
	start := func() (_ *fleettest.Process, proxy string, stdin io.Closer) {
		cmd := f.Command("egressfleet", "run", "--", "sh", "-c", "echo proxy $http_proxy; cat; exit 3")
		stdin, err := cmd.StdinPipe()
		require.NoError(t, err)
		run := fleettest.Start(t, cmd)
		run.WaitUntil(func() bool { return proxyURL.MatchString(run.Log.String()) })
		return run, proxyURL.FindStringSubmatch(run.Log.String())[1], stdin
	}
	first, _, firstInput := start()
	second, proxy, secondInput := start()
	f.RequireDeclaredState()

	require.NoError(t, firstInput.Close())
	first.WaitUntil(func() bool { return strings.Contains(first.Log.String(), "waiting for the other runs") })
	require.Contains(t, first.Log.String(), "no request has arrived")
	require.NotEqual(t, "127.0.0.1", fleettest.Fetch(t, proxy, site.URL, nil), "the site sees a proxy's address")
	refusing := testsite.Start(t, testsite.Options{Answer: testsite.Forbid, IP: testsite.OwnAddress()})
	require.Equal(t, http.StatusForbidden, fleettest.StatusThrough(t, proxy, refusing.Plain.URL))

	require.NoError(t, secondInput.Close())
	require.EqualError(t, second.Wait(), "exit status 3")
	require.EqualError(t, first.Wait(), "exit status 3")
	require.Regexp(t, `127\.0\.0\.1 +1 +0 `, second.Log.String())
	require.Contains(t, second.Log.String(), "Latest error for "+refusing.IP+": the site answered 403\n")
	require.Empty(t, f.Instances())
	require.NoFileExists(t, f.Path("state/temporal.db"))
}

func TestRun_WorksInAFolderWithAnyOrdinaryName(t *testing.T) {
	t.Parallel()
	f := fleettest.NewFolder(t, "--provider", "local")
	home := f.Path("home")
	dir := filepath.Join(home, "C# 100%20 [grün]?")
	f.InstanceDir = filepath.Join(dir, "state", "instances")
	f.CLI("init", dir, "--provider", "local")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "pool.yaml"), []byte(f.Read("pool.yaml")), 0o600))
	database := filepath.Join(dir, "state", "temporal.db")
	out := f.RunWithoutPages(dir, "--", "sh", "-c", `test -s "$0" && echo "$JAVA_TOOL_OPTIONS"`, database)
	require.Contains(t, out, "no instance is left")
	require.Regexp(t, `trustStore=[ -~]+\n`, out, "Java may have no locale")
	require.NoFileExists(t, database)
	entries, err := os.ReadDir(home)
	require.NoError(t, err)
	require.Len(t, entries, 1)
}

func TestRun_LeavesTheCrawlerItsTelemetryVariablesAndItsOutput(t *testing.T) {
	t.Parallel()
	f := fleettest.NewFolder(t, "--provider", "local")
	// The write to the API makes spans.
	const crawler = `curl -fsS --noproxy '*' -H "Authorization: Bearer $(cat token)" -d '{"replicas": 2}' "$0" >&2 &&
		echo "$OTEL_TRACES_EXPORTER $OTEL_RESOURCE_ATTRIBUTES"`
	scale := fmt.Sprintf("http://127.0.0.1:%d/v1/namespaces/default/pools/default/scale", f.APIPort)
	cmd := f.Command("egressfleet", "run", "--", "sh", "-c", crawler, scale)
	cmd.Env = append(cmd.Env, "OTEL_TRACES_EXPORTER=console", "OTEL_RESOURCE_ATTRIBUTES=team=crawl,")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()

	require.EqualError(t, err, "exit status 123", stderr.String())
	require.Contains(t, stderr.String(), fleettest.NoPageServed)
	require.Equal(t, "console team=crawl,\n", string(stdout))
	require.Equal(t, 1, strings.Count(stderr.String(), "OTEL_RESOURCE_ATTRIBUTES"), stderr.String())
	require.NotContains(t, stderr.String(), "SpanContext")
	require.Contains(t, f.Read("state/log/worker.log"), "SpanContext")
}
