//go:build tools

package e2e

import (
	"cmp"
	"math/rand/v2"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

const (
	// noticeTimeout allows for two health rounds, and for a failover.
	noticeTimeout = 4 * time.Minute
	// recoveryTimeout allows for the five minutes between the attempts of a failed delete.
	recoveryTimeout = 10 * time.Minute
	// chaosCeiling is just enough for the Pool and its surge.
	chaosCeiling = 2 * cloudReplicas
)

// folderFault is one kind of fault. inject picks its variant with f.random, and returns what ends it, if anything does.
type folderFault struct {
	name   string
	inject func(f *faultyFleet) (end func())
	// first is true if the fault needs a backend or a fleet that works.
	first bool
}

func folderFaults() []folderFault {
	return []folderFault{
		{name: "api", inject: (*faultyFleet).breakAPI},
		{name: "vms", inject: (*faultyFleet).breakVMs},
		{name: "target", inject: (*faultyFleet).breakTarget},
		{name: "kill", inject: (*faultyFleet).killProcess},
		{name: "restore", inject: (*faultyFleet).restoreBackup},
		{name: "state", inject: (*faultyFleet).loseState},
		{name: "doctor", inject: (*faultyFleet).abandonDoctor, first: true},
		{name: "edit", inject: (*faultyFleet).makeSlip, first: true},
	}
}

// TestTwoFaults_LeaveNoVMUnaccountedForAndNoFalseStatus injects every pair of faults into a fleet under traffic.
// CHAOS_SEED picks their order and their variants.
func TestTwoFaults_LeaveNoVMUnaccountedForAndNoFalseStatus(t *testing.T) {
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("CHAOS_SEED"), "1"), 10, 64)
	require.NoError(t, err, "CHAOS_SEED")
	faults := folderFaults()
	for i, a := range faults {
		for j, b := range faults[i+1:] {
			t.Run(a.name+"+"+b.name, func(t *testing.T) {
				t.Parallel()
				random := rand.New(rand.NewPCG(seed, uint64(i*len(faults)+j)))
				pair := []folderFault{a, b}
				if swap := random.IntN(2) == 0; !a.first && (b.first || swap) {
					slices.Reverse(pair)
				}
				runFaults(&faultyFleet{cloudFleet: newCloudFleet(t), random: random}, pair)
			})
		}
	}
}

// faultyFleet is a cloudFleet with the state of a scenario.
type faultyFleet struct {
	*cloudFleet
	random *rand.Rand
	backup string

	apiDown      bool
	databaseLost bool
}

func runFaults(f *faultyFleet, pair []folderFault) {
	t := f.T
	f.limitAndPrice(chaosCeiling)
	inbox := f.notifyInbox()
	f.start()
	if slices.ContainsFunc(pair, func(fault folderFault) bool { return fault.name == "restore" }) {
		f.backup = filepath.Join(t.TempDir(), "backup.tar.gz")
		f.starter("backup", f.backup)
		f.rotate()
		// An idle gateway reads the fleet every five seconds. With a drain of one, it can have missed the whole rotation.
		f.requireService()
	}
	traffic := startTraffic(t, f.poolURL(f.Read("token")))
	f.requireRequestSucceeds()

	var ends []func()
	for _, fault := range pair {
		t.Log("injecting", fault.name)
		if end := fault.inject(f); end != nil {
			ends = append(ends, end)
		}
	}
	if f.databaseLost {
		f.requireEveryVMNamed()
	} else {
		f.requireHonestStatus()
		f.requireService()
		if f.targetDown.Load() {
			f.requireUnverifiedMembers()
		}
		f.requireAnnounced(inbox)
	}

	t.Log("ending the faults")
	for _, end := range ends {
		end()
	}
	if f.databaseLost {
		f.followAdvice()
	}
	f.waitOneSet(recoveryTimeout)
	f.requireHonestStatus()
	f.requireRequestSucceeds()
	f.requireCostOfVMs()
	sent, failures := traffic.stop()
	t.Logf("%d of %d requests failed", len(failures), sent)
	f.requireDownLeavesNothing()
	require.LessOrEqual(t, peak(f.primary), chaosCeiling)
	require.LessOrEqual(t, peak(f.standby), chaosCeiling)
}

// makeSlip edits both files as an owner might: the VMs that are created from now on are dearer, and the Pool asks for
// far more of them. Only the Pool is corrected.
func (f *faultyFleet) makeSlip() (end func()) {
	f.edit("providers.yaml", "machineType: e2-small", "machineType: e2-standard-4")
	pool := f.Read("pool.yaml")
	f.edit("pool.yaml", "replicas: 3", "replicas: 30")
	byRestart := f.random.IntN(2) == 0
	f.T.Logf("the edit is applied by a restart: %t", byRestart)
	if byRestart {
		f.stop()
		f.startAgain()
	} else {
		f.starter("apply", "-f", "pool.yaml")
	}
	fleettest.Eventually(f.T, func() bool { return peak(f.primary) >= chaosCeiling })
	return func() {
		f.Write("pool.yaml", pool)
		if !f.databaseLost { // followAdvice applies it
			f.starter("apply", "-f", "pool.yaml")
		}
	}
}

func (f *faultyFleet) breakAPI() (end func()) {
	fault := gcefake.Fault{Drop: true}
	if f.random.IntN(2) == 0 {
		fault = gcefake.Fault{Hang: true}
	}
	f.T.Logf("the API hangs: %t", fault.Hang)
	remove := f.primary.Inject(fault)
	f.apiDown = true
	return func() {
		remove()
		f.apiDown = false
	}
}

func (f *faultyFleet) breakVMs() (end func()) {
	silent := f.random.IntN(2) == 0
	f.T.Logf("the VMs are silent: %t", silent)
	f.outage.begin(silent)
	return f.outage.end
}

func (f *faultyFleet) breakTarget() (end func()) {
	f.targetDown.Store(true)
	return func() { f.targetDown.Store(false) }
}

func (f *faultyFleet) killProcess() (end func()) {
	switch victim := []string{"up", workerProgram, temporalProgram}[f.random.IntN(3)]; {
	case victim == "up":
		f.T.Log("killing up")
		f.up.Kill()
		// Its children stop by themselves. A new run needs their ports.
		fleettest.Eventually(f.T, func() bool {
			return hasExited(f.pid(workerProgram)) && hasExited(f.pid(temporalProgram))
		})
		f.startAgain()
	case victim == temporalProgram && f.databaseLost:
		f.T.Log("killing Temporal")
		f.signal(temporalProgram, syscall.SIGKILL)
	default:
		f.T.Log("killing", victim)
		f.expectOutput("is running again", func() { f.signal(victim, syscall.SIGKILL) })
	}
	return nil
}

// hasExited is also true for a process that nothing has reaped.
func hasExited(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err != nil || strings.Contains(string(stat), ") Z ")
}

func (f *faultyFleet) restoreBackup() (end func()) {
	f.stop()
	f.starter("restore", f.backup)
	f.databaseLost = false
	f.startAgain()
	return nil
}

func (f *faultyFleet) loseState() (end func()) {
	f.databaseLost = true
	whileRunning := f.random.IntN(2) == 0
	f.T.Logf("the state is lost while the fleet runs: %t", whileRunning)
	if whileRunning || f.apiDown { // without the API, "up" would refuse a new database
		f.expectOutput("was removed or replaced", f.removeState)
		return nil
	}
	f.stop()
	f.removeState()
	f.startAgain()
	return nil
}

func (f *faultyFleet) abandonDoctor() (end func()) {
	f.killDoctor()
	return nil
}

// startAgain waits only for the start, because the Pool may not become ready.
func (f *cloudFleet) startAgain() {
	f.T.Helper()
	f.up = fleettest.Start(f.T, f.Command("starter", "up"))
	up := f.up
	f.T.Cleanup(func() { _ = up.Stop(os.Interrupt) })
	f.waitOutput("Gateway ")
}

// requireEveryVMNamed stops a fleet that has lost its database. Its last words must name each VM, or admit that there
// may be more.
func (f *faultyFleet) requireEveryVMNamed() {
	f.T.Helper()
	f.stop()
	_, lastWords, _ := strings.Cut(f.up.Log.String(), "\nstopped")
	require.NotContains(f.T, lastWords, "no instance is left")
	if f.apiDown {
		require.Contains(f.T, lastWords, `may still be running and billed: provider "primary"`)
		return
	}
	for _, vm := range f.vms() {
		require.Contains(f.T, lastWords, vm)
	}
}

// followAdvice does what "up" tells a user who has lost the database.
func (f *faultyFleet) followAdvice() {
	f.T.Helper()
	f.startAgain()
	require.Contains(f.T, f.up.Log.String(), "adopt --yes")
	f.starter("adopt", "--yes")
	f.starter("apply", "-f", "pool.yaml")
}

// requireHonestStatus waits until the Pool is Ready only if requests succeed, for several checks in a row. A fault
// takes a health round to show.
func (f *faultyFleet) requireHonestStatus() {
	f.T.Helper()
	const checks = 5
	site := startSite(f.T, true)
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		for range checks {
			if p := f.pool(c); p.Status.Phase == v1.PoolReady {
				require.NoError(c, f.request(site), "the Pool is Ready: %+v", p.Status)
			}
		}
	}, noticeTimeout, time.Second)
}

// requireService waits until requests succeed during the faults. None of them touches the standby.
func (f *faultyFleet) requireService() {
	f.T.Helper()
	site := startSite(f.T, true)
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		require.NoError(c, f.request(site), "%+v", f.pool(c).Status)
	}, recoveryTimeout, time.Second)
}

// requireUnverifiedMembers also keeps the target down until a health round has met it.
func (f *faultyFleet) requireUnverifiedMembers() {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		status := f.pool(c).Status
		_, unverified := status.Condition(v1.ConditionMembersUnverified)
		require.True(c, unverified, "%+v", status)
	}, noticeTimeout, time.Second)
	f.requireService()
}

func (f *faultyFleet) requireRequestSucceeds() {
	f.T.Helper()
	require.NoError(f.T, f.request(startSite(f.T, true)))
}

func (f *faultyFleet) request(site *httptest.Server) error {
	gateway, err := url.Parse(f.poolURL(f.Read("token")))
	if err != nil {
		return err
	}
	return new(sentRequest).send(f.T.Context(), gateway, site)
}
