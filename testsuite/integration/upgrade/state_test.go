//go:build tools

package upgrade

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/ownhttp"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// These sites are only named in reports, and get no request.
const (
	banningSite = "banning.example"
	pausingSite = "pausing.example"
)

// The disk and Temporal both keep the usage, the bans and the pauses, and either would hide that the other cannot be
// read. So this test has only the disk, and that of the backup has only Temporal.
func TestUpgrade_OpensGatewayStateWithoutTemporal(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstWithState, func(t *testing.T, from release) {
		f := startUsedFleet(t, from)
		requireReplays(f.Env)
		f.Up.Interrupt()

		f.Bin = fleettest.Programs()
		f.Setenv("TEMPORAL_ADDRESS", fmt.Sprintf("127.0.0.1:%d", fleettest.Port(t))) // nothing listens there
		gateway := f.StartGateway("--config", "egressfleet.yaml", "--gateway-state-dir", "state/gateway")
		f.GatewayAddress = gateway.Address
		f.requireWholeState()
	})
}

func TestUpgrade_RestartKeepsGatewayState(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstWithState, func(t *testing.T, from release) {
		f := startUsedFleet(t, from)
		instances := f.Instances()
		oldWorker := f.PID(fleettest.WorkerProgram)

		f.InstallRelease(fleettest.Programs())
		requireReplays(f.Env)
		f.CLI("restart")
		require.NotEqual(t, oldWorker, f.PID(fleettest.WorkerProgram))
		f.requireWholeState()
		require.Equal(t, instances, f.Instances())

		f.CLI("down")
		require.NoError(t, f.Up.Wait())
		require.Empty(t, f.Instances())
	})
}

func TestUpgrade_RestoresBackupWithUsage(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstWithState, func(t *testing.T, from release) {
		f := startUsedFleet(t, from)
		backup := filepath.Join(t.TempDir(), "fleet.tar.gz")
		f.waitUsageSaved()
		f.CLI("backup", backup)
		requireReplays(f.Env)
		f.Up.Interrupt()
		instances := f.Instances()
		files := map[string]string{}
		for _, name := range []string{
			"egressfleet.yaml", "providers.yaml", "pool.yaml", "tokens.yaml", "token", "secrets/proxy/login",
		} {
			files[name] = f.Read(name)
			require.NoError(t, os.Remove(f.Path(name)))
		}
		f.removeStateExceptInstances()

		f.InstallRelease(fleettest.Programs())
		require.Contains(t, f.CLI("restore", backup), "restored the database")
		for name, text := range files {
			require.Equal(t, text, f.Read(name), name)
		}
		// The first backups had the usage only in the Usage workflow. Later ones have it twice, and it must count once.
		require.Equal(t, from.version != firstWithState, f.Exists("state/gateway"))
		f.Start()
		// Before "up" is ready, the gateway pings each exit, which counts for the provider. The token's count is exact.
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			withPings := f.readLimits(c).providerBytes
			require.Greater(c, withPings, f.limits.providerBytes)
			require.Less(c, withPings, 2*f.limits.providerBytes)
			f.limits.providerBytes = withPings
		}, fleettest.Timeout, fleettest.Tick)
		f.requireSameLimits()
		require.Contains(t, f.CLI("timeline", "pool", "default"), "from 2 to 4", "the worker replays the history")
		require.Contains(t, fleettest.FetchSite(t, f.PoolURL(f.Read("token")), f.site), "hello")
		require.Equal(t, instances, f.Instances())
	})
}

// usedFleet is a release's fleet folder that has something in each part of the gateway's state.
type usedFleet struct {
	*fleettest.Supervised
	site *httptest.Server

	// What the release has reported.
	pinned  []string // the exit of each sticky id
	limits  gatewayLimits
	traffic v1.Traffic
}

// gatewayLimits is the state that the gateway keeps both on its disk and in Temporal.
type gatewayLimits struct {
	tokenBytes, providerBytes int64
	bans                      []v1.ExitState
	pausedUntil               time.Time
}

func startUsedFleet(t *testing.T, from release) *usedFleet {
	t.Helper()
	programs := from.build(t)
	folder := fleettest.NewFolderOf(t, programs, "--provider", "local")
	f := &usedFleet{Supervised: &fleettest.Supervised{Folder: folder}, site: testsite.Hello(t).Plain}
	f.InstallRelease(programs)
	resetDay := (time.Now().Day()+14)%28 + 1 // far from today, so that the period cannot end during the test
	f.Edit("egressfleet.yaml", "\ngateway:\n", fmt.Sprintf(`
gateway:
  budgets:
    - {token: admin, bytes: 1GB, per: month, resetDay: %[1]d}
    - {provider: local, bytes: 1GB, per: month, resetDay: %[1]d}
`, resetDay))
	f.Edit("pool.yaml", "maxBans: 1", "maxBans: 0") // keeps the banned member
	f.Start()
	f.pinned = f.StickyExits(f.site)
	f.report(fmt.Sprintf(`{"proxy": %q, "domain": %q, "kind": "banned"}`, f.pinned[0], banningSite))
	f.report(fmt.Sprintf(`{"proxy": %q, "domain": %q, "kind": "rateLimited", "retryAfter": 900}`,
		f.pinned[0], pausingSite))
	f.CLI("scale", "default", "--replicas", "4", "--wait") // a forgotten sticky id may now get another exit

	// A gateway that stops sends its last usage to Temporal, which would otherwise take a minute.
	f.Up.Interrupt()
	f.Start()
	require.EventuallyWithT(t, func(c *assert.CollectT) { f.limits = f.readLimits(c) }, fleettest.Timeout, fleettest.Tick)
	f.traffic = f.readStatistics(t, "").Total
	require.GreaterOrEqual(t, f.traffic.Requests, int64(fleettest.StickyIDs))
	return f
}

// waitUsageSaved waits until the gateway's file, which a backup copies, has the pings of the last start too.
func (f *usedFleet) waitUsageSaved() {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		var file struct{ State struct{ Counts usage.Record } }
		require.NoError(c, json.Unmarshal([]byte(f.Read("state/gateway/budgets.json")), &file))
		var saved int64
		for _, count := range file.State.Counts {
			if count.Provider != "" {
				saved += count.Bytes
			}
		}
		require.GreaterOrEqual(c, saved, f.limits.providerBytes)
	}, fleettest.Timeout, fleettest.Tick)
}

func (f *usedFleet) report(body string) {
	f.T.Helper()
	url := "http://" + f.GatewayAddress + "/v1/discovery/report"
	request, err := http.NewRequestWithContext(f.T.Context(), http.MethodPost, url, strings.NewReader(body))
	require.NoError(f.T, err)
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(f.Read("token")))
	request.Header.Set("Content-Type", "application/json")
	response, err := ownhttp.Client.Do(request)
	require.NoError(f.T, err)
	defer response.Body.Close()
	require.Equal(f.T, http.StatusOK, response.StatusCode, body)
}

func (f *usedFleet) readStatistics(t require.TestingT, query string) (statistics v1.Statistics) {
	body := f.GetAsAdmin("http://" + f.GatewayAddress + "/v1/sites" + query)
	require.NoError(t, json.Unmarshal([]byte(body), &statistics), body)
	return statistics
}

func (f *usedFleet) readSite(t require.TestingT, name string) v1.SiteTraffic {
	sites := f.readStatistics(t, "?site="+name).Sites
	require.Len(t, sites, 1, name)
	return sites[0]
}

// readLimits fails if any of the limits is missing.
func (f *usedFleet) readLimits(t require.TestingT) (limits gatewayLimits) {
	budgets := f.readStatistics(t, "").Budgets
	require.Len(t, budgets, 2)
	for _, budget := range budgets {
		require.Equal(t, v1.BudgetOK, budget.State, "%+v", budget)
		require.Positive(t, budget.UsedBytes)
		if budget.Token != "" {
			limits.tokenBytes = budget.UsedBytes
		} else {
			limits.providerBytes = budget.UsedBytes
		}
	}
	for _, exit := range f.readSite(t, banningSite).ExitStates {
		if exit.Reason == "banned" {
			limits.bans = append(limits.bans, exit)
		}
	}
	require.Len(t, limits.bans, 1)
	limits.pausedUntil = f.readSite(t, pausingSite).PausedUntil
	require.NotZero(t, limits.pausedUntil)
	return limits
}

func (f *usedFleet) requireSameLimits() {
	f.T.Helper()
	const rounding = 2 * time.Second // the stores keep times with different precision
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		got := f.readLimits(c)
		require.Equal(c, f.limits.tokenBytes, got.tokenBytes)
		require.Equal(c, f.limits.providerBytes, got.providerBytes)
		require.Equal(c, f.limits.bans[0].Name, got.bans[0].Name)
		require.WithinDuration(c, f.limits.bans[0].Until, got.bans[0].Until, rounding)
		require.WithinDuration(c, f.limits.pausedUntil, got.pausedUntil, rounding)
	}, fleettest.Timeout, fleettest.Tick)
}

// requireWholeState checks the limits, the statistics, the fleet's exits and the sticky ids.
func (f *usedFleet) requireWholeState() {
	f.T.Helper()
	f.requireSameLimits()
	traffic := f.readStatistics(f.T, "").Total
	require.Equal(f.T, f.traffic.Requests, traffic.Requests)
	require.Equal(f.T, f.traffic.Statuses, traffic.Statuses)
	require.Equal(f.T, f.traffic.ReceivedBytes, traffic.ReceivedBytes)
	require.Equal(f.T, f.pinned, f.StickyExits(f.site))
}

// removeStateExceptInstances keeps the local proxies running, as a cloud would keep the VMs of a lost folder.
func (f *usedFleet) removeStateExceptInstances() {
	f.T.Helper()
	paths, err := filepath.Glob(f.Path("state/*"))
	require.NoError(f.T, err)
	for _, path := range paths {
		if path != f.InstanceDir {
			require.NoError(f.T, os.RemoveAll(path))
		}
	}
}
