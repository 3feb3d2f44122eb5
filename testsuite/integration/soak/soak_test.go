//go:build tools

package soak

import (
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

var soakDuration = flag.Duration("soak", 20*time.Minute, "how long the soak runs; rounded up to whole rounds")

// A round is traffic with faults and reloads, then a rest, then a sample. Under traffic, hundreds of idle connections
// come and go, and would hide a leak of one goroutine for each reload. The rest outlasts their 30 s.
const (
	soakRound   = 200 * time.Second
	soakTraffic = 160 * time.Second
	soakRest    = 34 * time.Second
	// A step is one set of reloads and one fault.
	soakStep = 20 * time.Second
)

const (
	soakReplicas = 2
	soakExits    = 5
)

// soakSettings replace the gateway's port in the settings from "init". They shrink the caches that can be configured.
const soakSettings = `  port: 8888
  upstreamsFile: list.txt
  intercept: {certificate: ca.crt, key: ca.key, siteCA: sites.pem}
  budgets: [{provider: static, bytes: 1TB, per: month}, {provider: local, bytes: 1TB, per: day}]
  attemptTimeout: 2s
  maxConnections: 512
  maxSites: 2000
  maxSessions: 500
  sessionTimeout: 2m`

// soakIntervals let bans expire, and let every Schedule run early, because its first run adds series to /metrics.
const soakIntervals = `
feedback: {banFor: 1m, window: 1m}
check: {interval: 30s}
drift: {interval: 30s}
gc: {interval: 30s}
`

// soakRules keep names away from the Pool, whose members would resolve them. Each reload changes the last rule.
const soakRules = `{match: "*", exits: provider-static, banStatus: [403], retryBanned: true, rate: 0, pauseStatus: []}
    - {match: %s, exits: pool-default}
    - {match: edit0.test, rate: 5}`

// The database of a real fleet levels off only after days: Temporal keeps a closed run for 24 hours, and suggests a new
// run only after 4,096 events. The soak shortens both. What then still grows is what Temporal would never delete, such
// as a workflow that does not end or does not continue as new.
const (
	shortHistories = `set -- "$@" --history-events 100`
	soakRetention  = 30 * time.Second
)

// soakFleet is a fleet under "up" with a rotating Pool and a list.
type soakFleet struct {
	*fleettest.Supervised
	crawler  *soakCrawler
	exits    []*soakExit
	temporal client.Client
	// adminTokens is the tokens file from "init".
	adminTokens string
	steps       int             // taken so far
	members     map[string]bool // the names of all instances so far
}

func startSoakFleet(t *testing.T) *soakFleet {
	t.Helper()
	// The provider "local" probes the worker's own echo server, not a public target.
	f := &soakFleet{Supervised: fleettest.NewSupervised(t), members: map[string]bool{}}
	site := startSoakSite(t)
	f.crawler = &soakCrawler{gateway: f.GatewayAddress, site: site, tallies: map[soakVisit]soakTally{}}
	for range soakExits {
		f.exits = append(f.exits, newSoakExit(t, site))
	}
	f.exits[0].banned = true
	f.exits[1].TLS = &tls.Config{Certificates: []tls.Certificate{testsite.CA(t).Issue(t, "127.0.0.1")}}
	f.exits[1].TLS.CurvePreferences = cheapCurves
	for _, exit := range f.exits {
		exit.work()
	}
	f.writeList()
	f.adminTokens = f.Read("tokens.yaml")
	f.writeTokens()
	f.useToken(0)

	f.Setenv("SSL_CERT_FILE", f.Write("sites.pem", string(testsite.CA(t).PEM)))
	f.Install(fleettest.WorkerProgram, "export GOGC=100 GODEBUG=gcstoptheworld=1") // for liveHeap
	f.CLI("ca", "create")
	f.Edit("pool.yaml", "replicas: 2", fmt.Sprint("replicas: ", soakReplicas, "\n  maxCreatesPerHour: 1000"))
	f.Edit("pool.yaml", "# maxAge: 24h", "maxAge: 1m")
	f.Edit("egressfleet.yaml", "  port: 8888", soakSettings)
	f.Edit("egressfleet.yaml", fleettest.UnpacedRule, fmt.Sprintf(soakRules, site.IP))
	f.Edit("egressfleet.yaml", "\napi:", soakIntervals+"api:")
	f.Install(fleettest.TemporalProgram, shortHistories)
	f.Start()
	f.temporal = f.DialTemporal()
	return f
}

// expireClosedRuns deletes the runs that closed more than soakRetention ago. Temporal itself accepts no retention
// under an hour.
func (f *soakFleet) expireClosedRuns() {
	f.T.Helper()
	expired := fmt.Sprintf("CloseTime < '%s'", time.Now().Add(-soakRetention).Format(time.RFC3339))
	// Only a query that names the division lists the workflows behind Schedules.
	for _, query := range []string{expired, expired + " AND TemporalNamespaceDivision IS NOT NULL"} {
		list, err := f.temporal.ListWorkflow(f.T.Context(), &workflowservice.ListWorkflowExecutionsRequest{Query: query})
		require.NoError(f.T, err)
		for _, run := range list.GetExecutions() {
			request := &workflowservice.DeleteWorkflowExecutionRequest{
				Namespace: client.DefaultNamespace, WorkflowExecution: run.GetExecution(),
			}
			_, err := f.temporal.WorkflowService().DeleteWorkflowExecution(f.T.Context(), request)
			if _, gone := errors.AsType[*serviceerror.NotFound](err); !gone { // the list lags
				require.NoError(f.T, err)
			}
		}
	}
}

// replace writes a file so that the worker cannot read half of it.
func (f *soakFleet) replace(file, text string) {
	f.T.Helper()
	require.NoError(f.T, os.Rename(f.Write(file+".new", text), f.Path(file)))
}

func (f *soakFleet) writeList() {
	var list strings.Builder
	for _, exit := range f.exits {
		list.WriteString(exit.listEntry())
	}
	f.replace("list.txt", list.String())
}

func soakToken(step int) string { return fmt.Sprintf("the-token-for-step-%06d-of-the-soak", step) }

// writeTokens allows the token of this step, that of the next, and that of the last, whose visits may be under way.
func (f *soakFleet) writeTokens() {
	tokens := f.adminTokens
	for step := max(f.steps-1, 0); step <= f.steps+1; step++ {
		hash := sha256.Sum256([]byte(soakToken(step)))
		tokens += fmt.Sprintf("  - {name: step%06d, sha256: \"%x\", scopes: [gateway]}\n", step, hash)
	}
	f.replace("tokens.yaml", tokens)
}

func (f *soakFleet) useToken(step int) { f.crawler.token.Store(new(soakToken(step))) }

// reload replaces a token, an entry of the list and a site rule with ones that the gateway has never seen.
func (f *soakFleet) reload() {
	f.T.Helper()
	f.useToken(f.steps)
	f.writeTokens()

	f.exits[f.steps%soakExits].password++
	f.writeList()

	oldRule := fmt.Sprintf("edit%d.test", f.steps-1)
	newRule := fmt.Sprintf("edit%d.test", f.steps)
	f.EditSettings(oldRule, newRule, "applied the edited settings: gateway.sites")
}

// step reloads the files, and makes one exit fail for half of the step.
func (f *soakFleet) step() {
	f.T.Helper()
	start := time.Now()
	f.steps++
	f.reload()
	f.expireClosedRuns()
	instances := f.Instances()
	for name := range instances {
		f.members[name] = true
	}

	exit := f.exits[(f.steps+2)%soakExits] // not the one that the list has just replaced
	switch f.steps % 4 {
	case 0:
		exit.Stop()
	case 1:
		f.killMember(instances)
	case 2:
		exit.hang()
	case 3:
		f.provokeBan()
	}
	f.waitUntil(start.Add(soakStep / 2))
	exit.work()
	f.waitUntil(start.Add(soakStep))
}

func (f *soakFleet) killMember(instances map[string][]int) {
	f.T.Helper()
	require.NotEmpty(f.T, instances)
	name := slices.Min(slices.Collect(maps.Keys(instances)))
	for _, pid := range instances[name] {
		_ = syscall.Kill(pid, syscall.SIGKILL) // the rotation may just have ended it
	}
}

// provokeBan visits a new site that refuses one exit, often enough for the gateway to ban that exit.
func (f *soakFleet) provokeBan() {
	name := f.crawler.newName()
	for range 12 * soakExits {
		f.crawler.visit(f.T.Context(), banningVisit, name)
	}
}

// padLogs makes the logs due for rotation, which their own growth would take hours to do.
func (f *soakFleet) padLogs() {
	f.T.Helper()
	const tooLong = 33 << 20
	for _, log := range []string{f.Path("state/log/worker.log"), f.Path("state/log/temporal.log")} {
		info, err := os.Stat(log)
		require.NoError(f.T, err)
		require.NoError(f.T, os.Truncate(log, info.Size()+tooLong))
	}
}

func (f *soakFleet) waitUntil(deadline time.Time) {
	f.T.Helper()
	require.NoError(f.T, sleep.For(f.T.Context(), time.Until(deadline)))
}

// runTraffic crawls for soakTraffic, through reloads and faults.
func (f *soakFleet) runTraffic() {
	f.T.Helper()
	var crawls sync.WaitGroup
	ctx := f.T.Context()
	crawls.Go(func() { f.crawler.crawl(ctx, steadyVisits, soakVisits...) })
	if f.steps == 0 {
		crawls.Go(func() { f.crawler.crawl(ctx, forbiddenVisits, forbiddenVisit) })
		crawls.Go(func() { f.crawler.crawl(ctx, misdirectedVisits, misdirectedVisit) })
	}
	for range soakTraffic / soakStep {
		f.step()
	}
	crawls.Wait()
}

// assertExercised fails the test if the traffic and the faults have not had their effects.
func (f *soakFleet) assertExercised(rounds int) {
	f.T.Helper()
	metrics := f.metrics()
	for _, name := range []string{
		"ejections_total", "failovers_total", "site_bans_total", "site_pauses_total", "refusals_total", "budget_used_bytes",
	} {
		total := metrics.sum(f.T, "egressfleet_gateway_"+name)
		f.T.Logf("%s: %d", name, total)
		assert.Positive(f.T, total, name)
	}
	f.T.Logf("members: %d", len(f.members))
	assert.Greater(f.T, len(f.members), 2*soakReplicas*rounds, "the Pool rotates")
	assert.NotContains(f.T, f.Up.Log.String(), "restarting", "a new process would hide a leak")
}

func TestSoak_ResourcesLevelOff(t *testing.T) {
	f := startSoakFleet(t)
	rounds := int(math.Ceil(float64(*soakDuration) / float64(soakRound)))
	var samples []soakSample
	for round := range rounds {
		start := time.Now()
		f.padLogs()
		f.runTraffic()
		f.waitUntil(time.Now().Add(soakRest))
		f.expireClosedRuns()
		samples = append(samples, f.sample())
		t.Logf("round %d of %d: %v", round+1, rounds, samples[round])
		f.waitUntil(start.Add(soakRound))
	}
	t.Logf("after each round:\n%s", formatSamples(samples))
	f.crawler.assertServed(t)
	f.assertExercised(rounds)
	if rounds < minJudgedRounds {
		t.Logf("no verdict on leaks, which needs %s", minJudgedRounds*soakRound)
		return
	}
	leaks, err := findLeaks(soakGauges, samples)
	require.NoError(t, err)
	require.Empty(t, leaks)
}
