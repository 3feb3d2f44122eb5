//go:build tools

package nights

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/slowcloud"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// moment is a point of a night, as the cloud and the site see it.
type moment func(*fixture) bool

func atStart(*fixture) bool      { return true }
func atFirstVM(f *fixture) bool  { return f.cloud.VMs() > 0 }
func atLastPage(f *fixture) bool { return f.site.VisitCount() == connections*pagesPerConnection }

type night struct {
	name   string
	clouds []string // nil for all four
	slowcloud.Profile
	replicas     int // default 4
	maxInstances int // default 5
	apiGoesAway  moment
	terminated   moment
	isLong       bool

	isCalm bool
	// Either the site sees at least this many exits, or the alert matches cause.
	exits int
	cause string
	// logs matches the output of a run that has crawled, and so shows that it met the fault.
	logs string
}

// failLate has the clouds that give the cause when they fail a create after accepting it.
var failLate = []string{"aws", "gcp", "hetzner"}

var nights = []night{
	{name: "calm", isCalm: true, exits: 4},
	{name: "away at the start", apiGoesAway: atStart, exits: 4},
	{name: "flaky and away at the end", Profile: slowcloud.Profile{Flaky: true}, apiGoesAway: atLastPage, exits: 2},
	{name: "sold out and away in the boot", Profile: slowcloud.Profile{SoldOut: true}, apiGoesAway: atFirstVM, exits: 1},
	{name: "one bad guest", Profile: slowcloud.Profile{BadGuests: 1}, exits: 3},
	{name: "terminated in the boot", terminated: atFirstVM, cause: "interrupted before the command"},
	{name: "low ceiling", clouds: []string{"digitalocean"}, maxInstances: 2, exits: 2},
	{
		name: "far zone unreachable", clouds: []string{"gcp"}, isCalm: true, exits: 4,
		Profile: slowcloud.Profile{UnreachableZone: "europe-west1-b"},
	},
	{
		name: "own zone unreachable", clouds: []string{"gcp"}, isLong: true, cause: "us-central1-a",
		Profile: slowcloud.Profile{UnreachableZone: "us-central1-a"},
	},
	{
		name: "own zone unreachable", clouds: []string{"aws"}, isLong: true, cause: "The service is unavailable",
		Profile: slowcloud.Profile{UnreachableZone: "us-east-1a"},
	},
	{
		name: "the only guest is bad", clouds: []string{"aws"}, replicas: 1, maxInstances: 1, isLong: true, exits: 1,
		Profile: slowcloud.Profile{BadGuests: 1},
	},
	{
		name: "every guest is bad", clouds: []string{"digitalocean"}, replicas: 2, isLong: true,
		Profile: slowcloud.Profile{BadGuests: math.MaxInt}, cause: "(?s)FAILED.*last probe.*connection refused",
	},
	{
		name: "sold out late", clouds: failLate, exits: 4,
		Profile: slowcloud.Profile{Late: slowcloud.LateStockout},
		logs:    "ZONE_RESOURCE_POOL_EXHAUSTED|InsufficientInstanceCapacity|no host has room",
	},
	{
		name: "late internal error", clouds: failLate, exits: 4,
		Profile: slowcloud.Profile{Late: slowcloud.LateInternalError},
		logs:    "INTERNAL_ERROR|InternalError|the server did not start",
	},
}

func TestRun_CrawlsOrTellsWhyAndLeavesNoVM(t *testing.T) {
	t.Parallel()
	var seed uint64
	for _, n := range nights {
		for _, providerType := range slowcloud.Types() {
			if n.clouds != nil && !slices.Contains(n.clouds, providerType) {
				continue
			}
			seed++
			seeded := n
			seeded.Seed = seed
			t.Run(fmt.Sprintf("%d %s %s", seed, providerType, n.name), func(t *testing.T) {
				t.Parallel()
				seeded.run(t, providerType)
			})
		}
	}
}

func (n night) run(t *testing.T, providerType string) {
	if n.isLong && testing.Short() {
		t.Skip("-short skips this night, which waits 10 to 25 minutes for a default time limit")
	}
	if !n.isLong {
		takeTurn(t)
	}
	maxInstances := cmp.Or(n.maxInstances, 5)
	f := newFixture(t, providerType, n.Profile, cmp.Or(n.replicas, 4), maxInstances)
	isAway := n.apiGoesAway != nil && n.apiGoesAway(f)
	if isAway {
		f.cloud.GoAway()
	}
	run := f.startCrawl()
	if n.apiGoesAway != nil && !isAway {
		f.await(run, func() bool { return n.apiGoesAway(f) })
		f.cloud.GoAway()
	}
	if n.terminated != nil {
		f.await(run, func() bool { return n.terminated(f) })
		run.Signal(syscall.SIGTERM)
	}
	exitCode := f.exitCode(run)

	assert.Zero(t, f.cloud.VMs(), "VMs are left")
	assert.LessOrEqual(t, f.cloud.Peak(), maxInstances)
	if n.cause != "" {
		assert.NotZero(t, exitCode)
		assert.Regexp(t, n.cause, f.alerts.String())
		assert.NoFileExists(t, f.Path("began"))
		assert.NoFileExists(t, f.Path("missing.jsonl"), "an empty list would say that the crawl is whole")
		return
	}
	require.Zero(t, exitCode)
	f.checkCrawl(n.exits)
	f.checkCost(f.firstExit(), n.Flaky)
	assert.Regexp(t, n.logs, run.Log.String())
	if n.isCalm {
		f.checkCalm(run)
	}
}

// checkCrawl compares the site's log with the cloud's VMs, the crawler's output, the missing pages and the summary.
func (f *fixture) checkCrawl(minExits int) {
	t := f.T
	assert.Len(t, f.site.Visits(), connections*pagesPerConnection)
	assert.Equal(t, connections*pagesPerConnection, strings.Count(f.Read("pages"), "\n"))
	assert.Empty(t, f.Read("missing.jsonl"))
	seen := testsite.CountBy(f.site.Visits(), testsite.Visit.Exit)
	assert.GreaterOrEqual(t, len(seen), minExits, "%v", seen)
	for exit := range seen {
		assert.True(t, slices.ContainsFunc(f.cloud.Boots(), func(b slowcloud.Boot) bool { return b.Address == exit }), exit)
	}

	var summary struct {
		Exits []struct {
			Name     string
			Requests int
		}
	}
	require.NoError(t, json.Unmarshal([]byte(f.Read("summary.json")), &summary))
	shown := map[string]int{}
	for _, exit := range summary.Exits {
		if exit.Requests > 0 {
			shown[exit.Name] = exit.Requests
		}
	}
	assert.Equal(t, seen, shown)
}

func (f *fixture) checkCalm(run *fleettest.Process) {
	t := f.T
	assert.NotRegexp(t, "(?i)warn|critical|retrying", run.Log.String())
	assert.Empty(t, f.alerts.String())
	assert.Contains(t, run.Log.String(), fleettest.LocalURL(f.APIPort)+"/")

	boots := f.cloud.Boots()
	byListening := func(a, b slowcloud.Boot) int { return a.Listening.Compare(b.Listening) }
	lastCreate := boots[len(boots)-1].Created
	assert.Less(t, lastCreate, slices.MinFunc(boots, byListening).Listening, "there was a second wave")

	// This is the one promise about time. It is made of polling intervals, and needs little CPU.
	began := f.began()
	lastBoot := slices.MaxFunc(boots, byListening).Listening
	t.Logf("the command began %s after the last boot", began.Sub(lastBoot).Round(fleettest.Tick))
	assert.WithinRange(t, began, lastBoot, lastBoot.Add(15*time.Second))
}
