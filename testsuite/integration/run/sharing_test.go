//go:build tools

package run

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

const (
	waitsForOthers = "waiting for the other runs"
	fleetLog       = "state/log/fleet.log"
)

func TestOverlappingRuns_ShareTheFleetUntilTheLastEnds(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	var runs []*started
	for range 3 {
		runs = append(runs, f.start("--no-proxy", "", "--", "bash"))
	}
	for _, r := range runs {
		f.requireProxied(r)
	}
	for i, r := range runs {
		if strings.Contains(r.Log.String(), "starting Temporal") { // the first to come goes first
			runs[0], runs[i] = runs[i], runs[0]
		}
	}
	_ = runs[0].stdin.Close()
	runs[0].awaitOutput("further lines go to")
	require.Contains(t, f.Read(runs[0].summaryFile), `"exitCode": 0`)
	require.NoError(t, syscall.Kill(runs[0].pid, syscall.SIGTERM))
	runs[0].WaitUntil(func() bool { return strings.Contains(f.Read(fleetLog), waitsForOthers) })
	f.requireProxied(runs[1])
	_ = runs[2].stdin.Close()
	require.Equal(t, 2, runs[1].end(0).Total.Requests)
	require.Equal(t, 1, runs[2].awaitExit(0).Total.Requests)
	require.Equal(t, 1, runs[0].awaitExit(0).Total.Requests)
	f.requireNothingLeft()
	require.Equal(t, 2, f.serversCreated())
}

func TestOverlappingRuns_GoOnAfterCtrlCHasEndedTheWaitOfTheFirst(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	first := f.startShell()
	second := f.startShell()
	f.requireProxied(first)
	_ = first.stdin.Close()
	first.awaitOutput(waitsForOthers)
	require.NoError(t, syscall.Kill(-first.pid, syscall.SIGINT))
	first.awaitExit(0)
	f.requireProxied(second)
	second.end(0)
	f.requireNothingLeft()
}

func TestOverlappingRuns_FailTheFirstTooIfVMsAreLeft(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	first := f.startShell()
	second := f.startShell()
	_ = first.stdin.Close()
	first.awaitOutput(waitsForOthers)
	defer refuseLogin(f.cloud)()
	second.end(125)
	require.Contains(t, first.awaitExit(125).Error, "instances may still be running and billed")
	require.Contains(t, first.Log.String(), "further lines go to "+f.Path(fleetLog))
	require.Contains(t, f.Read(fleetLog), "instances may still be running and billed")
}

func TestOverlappingRuns_EndIfTheSecondReadsTheOutputOfTheFirst(t *testing.T) {
	t.Parallel()
	for name, pipeline := range map[string]string{
		"a pipeline":         `$first | second`,
		"standard error":     `$first 2>&1 | second`,
		"a substitution":     `$first 3> >(second; touch done) >&3; until test -e done; do sleep 0.1; done`,
		"a script":           `{ $first; true; } | sort | second`,
		"another descriptor": `exec 3< <($first; true); second '<&3'`,
		"a wrapper":          `timeout 1h $first | second`,
		"a named pipe":       `mkfifo urls; $first >urls & second <urls; wait $!`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newCloudFolder(t, hcloudfake.Options{})
			f.Write("first.sh", "touch first; until test -e second; do sleep 0.1; done; "+
				"curl -fsSo /dev/null "+f.site.URL+"/index; echo "+f.site.URL+"/listed")
			f.Write("second.sh", `touch second; eval "grep ^https $1" | xargs curl -fsS`)
			script := `first='egressfleet run --no-proxy= -- sh first.sh'
				second() { until test -e first; do sleep 0.1; done; egressfleet run --no-proxy '' -- sh second.sh "$@"; }
				` + pipeline
			f.Shell(script)
			require.True(t, f.wasAskedFor("/listed"))
			f.requireNothingLeft()
		})
	}
}

func TestOverlappingRuns_EndIfTheFirstHasStoppedReading(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	f.Shell(`{ until test -e first; do sleep 0.1; done; egressfleet run -- yes || true; } |
		timeout 1h egressfleet run --no-proxy '' -- sh -c 'curl -fsS "$0"; touch first; head -n 1' ` + f.site.URL)
	f.requireNothingLeft()
}

func TestOverlappingRuns_TellTheOwnerOfALongWait(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	f.ShortenMinutes()
	inbox := f.newInbox()
	first := f.startShell()
	second := f.startShell()
	f.requireProxied(first)
	_ = first.stdin.Close()
	var messages string
	require.Eventually(t, func() bool {
		messages += inbox.take()
		return messages != ""
	}, 6*time.Minute+fleettest.Timeout, fleettest.Tick)
	require.Contains(t, messages, "WARNING: the run of bash is over, but has been waiting")

	f.requireProxied(second) // which has sent nothing for six hours by its clock
	second.end(0)
	first.awaitExit(0)
	f.requireNothingLeft()
}

func TestRunningFleet_IsUsedThroughRestartsAndLeftRunning(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	up := f.StartFleet("up")
	servers := f.servers()
	r := f.startShell("--token", "admin")
	f.requireProxied(r)

	status := "curl -so /dev/null -w '%{http_code}' --noproxy '*' "
	require.Equal(t, "403", r.ask(status+"$https_proxy/v1/bans"), "the run has only the gateway of its token")
	report := `-H 'Content-Type: application/json' -d '{"kind":"denied","domain":"127.0.0.1","proxy":"` +
		f.cloud.Running()[0].String() + `"}' $https_proxy/v1/discovery/report`
	require.Equal(t, "403", r.ask(status+"-H 'Origin: https://shop.invalid' "+report))
	require.Equal(t, "200", r.ask(status+report))
	require.Equal(t, "000", r.ask("setpriv --reuid 65534 curl -so /dev/null -w '%{http_code}' -k "+f.site.URL+"/other"))
	require.False(t, f.wasAskedFor("/other"))

	f.Run("egressfleet", "restart")
	f.requireProxied(r)
	up.Interrupt()
	up = f.StartFleet("up")
	f.requireProxied(r)
	proxy := strings.TrimPrefix(r.ask("echo $https_proxy"), "http://")
	ca := r.ask("echo $EGRESSFLEET_CA")
	s := r.end(0)
	require.Equal(t, 3, s.Total.Requests)
	require.Equal(t, map[string]int{"denied": 1}, s.Total.Failures)
	require.False(t, s.Incomplete)
	require.Contains(t, s.Warnings[0], "user 65534 has connected")
	require.False(t, fleettest.Listening(proxy))
	require.NoFileExists(t, ca)
	require.True(t, up.Running())
	require.Equal(t, servers, f.servers())
}

func TestKilledWorker_IsReplacedUnderTheCommand(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	r := f.startShell()
	f.killWorker()
	f.requireProxied(r)
	s := r.end(123)
	require.True(t, s.Incomplete)
	require.Zero(t, s.Missing.Pages)
	require.Regexp(t, "^the worker was down.*; --max-missing 1 or", s.Shortfall)
	f.requireNothingLeft()
}

func TestRemovedState_DoesNotStrandTheVMs(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	r := f.startShell()
	f.requireProxied(r)
	require.NoError(t, os.Rename(f.Path("state"), f.Path("gone")))
	r.WaitUntil(func() bool { return f.Exists("state/before-run") && f.Exists("state/running.json") })
	r.end(0)
	f.requireNothingLeft()
}

func TestStoppedFleet_KeepsItsVMs(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	f.StartFleet("up").Interrupt()
	servers := f.servers()
	require.Len(t, servers, 2)

	r := f.startShell()
	f.requireProxied(r)
	r.end(0)
	require.Contains(t, r.Log.String(), "These instances are still running, and billed")
	require.Equal(t, servers, f.servers())
	require.False(t, fleettest.Listening(fmt.Sprint("127.0.0.1:", f.APIPort)), "the fleet is still running")

	f.killEverything()
	f.start("--", "true").endWithoutPages()
	require.Equal(t, servers, f.servers())

	require.NoError(t, os.RemoveAll(f.Path("state")))
	lost := f.start("--", "true")
	lost.awaitExit(125)
	require.Contains(t, lost.Log.String(), "adopt --yes")
	require.Equal(t, servers, f.servers(), "they are the stopped fleet's even without its database")
}

func TestStoppedFleetWithoutVMs_KeepsItsDatabaseAndGetsNoVM(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	f.Edit("pool.yaml", "replicas: 2", "replicas: 0")
	f.StartFleet("up").Interrupt()
	f.Edit("pool.yaml", "replicas: 0", "replicas: 1")
	for range 2 { // the second finds a database whose proxies have lost their instances
		r := f.startShell()
		f.requireProxied(r)
		r.end(0)
		require.Empty(t, f.cloud.Resources())
		require.True(t, f.Exists("state/temporal.db"))
	}
}

func TestNextRun_InheritsPausesAndBudgets(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	f.Run("egressfleet", "token", "create", "shop", "--scope", "gateway")
	f.Edit("egressfleet.yaml", "  sites:", "  budgets: [{token: shop, bytes: 500kB, per: month}]\n  sites:")
	curl := func(flags, path string) *started {
		command := "curl -so /dev/null " + f.site.URL + path + " || true"
		return f.start(append(strings.Fields(flags), "--no-proxy", "", "--", "sh", "-c", command)...)
	}
	spender := curl("--token shop", "/large -o /dev/null "+f.site.URL+"/last")
	spender.awaitExit(123)
	require.Equal(t, "budget", spender.missing()[f.site.URL+"/last"])
	created := f.serversCreated()
	refused := curl("--token shop", "/after-budget").awaitExit(125)
	require.Contains(t, refused.Error, "for token shop is spent")
	require.Nil(t, refused.CommandExitCode)
	require.Equal(t, created, f.serversCreated())

	require.Equal(t, map[string]int{"rateLimited": 1}, curl("", "/overloaded").awaitExit(123).Total.Failures)
	require.Equal(t, map[string]int{"notSent": 1}, curl("", "/after-pause").awaitExit(123).Total.Failures)
	require.False(t, f.wasAskedFor("/after-pause"))
	f.requireNothingLeft()
}

func TestNextRun_CreatesNoVMOnceItsProvidersBudgetIsSpent(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	f.Edit("egressfleet.yaml", "  sites:", "  budgets: [{provider: hetzner, bytes: 500kB, per: month}]\n  sites:")
	crawl := []string{"--no-proxy", "", "--", "sh", "-c", `curl -s "$0/large" "$0/last" >feed; true`, f.site.URL}
	f.start(crawl...).awaitExit(123)
	f.Write("feed", "yesterday")
	created := f.serversCreated()

	require.Contains(t, f.start(crawl...).awaitExit(125).Error, "for provider hetzner is spent")
	require.Equal(t, "yesterday", f.Read("feed"))
	require.Equal(t, created, f.serversCreated())
	f.requireNothingLeft()
}
