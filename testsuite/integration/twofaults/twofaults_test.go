//go:build tools

package twofaults

import (
	"cmp"
	"math/rand/v2"
	"net/http/httptest"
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
	"github.com/egressfleet/egressfleet/testsuite/harness/cloudfleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const (
	// noticeTimeout allows for two health rounds, and for a failover.
	noticeTimeout = 4 * time.Minute
	// chaosCeiling is just enough for the Pool and its surge.
	chaosCeiling = 2 * cloudfleet.Replicas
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
				runFaults(&faultyFleet{Fleet: cloudfleet.New(t), random: random}, pair)
			})
		}
	}
}

// faultyFleet is a cloudfleet.Fleet with the state of a scenario.
type faultyFleet struct {
	*cloudfleet.Fleet
	random *rand.Rand
	backup string

	apiDown      bool
	databaseLost bool
}

func runFaults(f *faultyFleet, pair []folderFault) {
	t := f.T
	f.LimitAndPrice(chaosCeiling)
	inbox := notifyInbox(f.Fleet)
	f.Setenv("EGRESSFLEET_GATEWAY_SITE_WAIT", "1s") // a longer wait would hide a Pool that is Ready and cannot serve
	f.Start()
	if slices.ContainsFunc(pair, func(fault folderFault) bool { return fault.name == "restore" }) {
		f.backup = filepath.Join(t.TempDir(), "backup.tar.gz")
		f.CLI("backup", f.backup)
		f.Rotate()
		// An idle gateway reads the fleet every five seconds. With a drain of one, it can have missed the whole rotation.
		f.requireService()
	}
	steady := fleettest.StartTraffic(t, f.PoolURL(f.Read("token")))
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
		if f.TargetDown.Load() {
			f.requireUnverifiedMembers()
		}
		requireAnnounced(f.Fleet, inbox)
	}

	t.Log("ending the faults")
	for _, end := range ends {
		end()
	}
	if f.databaseLost {
		f.followAdvice()
	}
	f.WaitOneSet(fleettest.RecoveryTimeout)
	f.requireHonestStatus()
	f.requireRequestSucceeds()
	f.RequireCostOfVMs()
	sent, failures := steady.Stop()
	t.Logf("%d of %d requests failed", len(failures), sent)
	f.RequireDownLeavesNothing()
	require.LessOrEqual(t, cloudfleet.Peak(f.Primary), chaosCeiling)
	require.LessOrEqual(t, cloudfleet.Peak(f.Standby), chaosCeiling)
}

// makeSlip edits both files as an owner might: the VMs that are created from now on are dearer, and the Pool asks for
// far more of them. Only the Pool is corrected.
func (f *faultyFleet) makeSlip() (end func()) {
	f.Edit("providers.yaml", "machineType: e2-small", "machineType: e2-standard-4")
	pool := f.Read("pool.yaml")
	f.Edit("pool.yaml", "replicas: 3", "replicas: 30")
	byRestart := f.random.IntN(2) == 0
	f.T.Logf("the edit is applied by a restart: %t", byRestart)
	if byRestart {
		f.Stop()
		f.StartAgain()
	} else {
		f.CLI("apply", "-f", "pool.yaml")
	}
	fleettest.Eventually(f.T, func() bool { return cloudfleet.Peak(f.Primary) >= chaosCeiling })
	return func() {
		f.Write("pool.yaml", pool)
		if !f.databaseLost { // followAdvice applies it
			f.CLI("apply", "-f", "pool.yaml")
		}
	}
}

func (f *faultyFleet) breakAPI() (end func()) {
	fault := gcefake.Fault{Drop: true}
	if f.random.IntN(2) == 0 {
		fault = gcefake.Fault{Hang: true}
	}
	f.T.Logf("the API hangs: %t", fault.Hang)
	remove := f.Primary.Inject(fault)
	f.apiDown = true
	return func() {
		remove()
		f.apiDown = false
	}
}

func (f *faultyFleet) breakVMs() (end func()) {
	silent := f.random.IntN(2) == 0
	f.T.Logf("the VMs are silent: %t", silent)
	f.Outage.Begin(silent)
	return f.Outage.End
}

func (f *faultyFleet) breakTarget() (end func()) {
	f.TargetDown.Store(true)
	return func() { f.TargetDown.Store(false) }
}

func (f *faultyFleet) killProcess() (end func()) {
	switch victim := []string{"up", fleettest.WorkerProgram, fleettest.TemporalProgram}[f.random.IntN(3)]; {
	case victim == "up":
		f.T.Log("killing up")
		f.Up.Kill()
		// Its children stop by themselves. A new run needs their ports.
		fleettest.Eventually(f.T, func() bool {
			return hasExited(f.PID(fleettest.WorkerProgram)) && hasExited(f.PID(fleettest.TemporalProgram))
		})
		f.StartAgain()
	case victim == fleettest.TemporalProgram && f.databaseLost:
		f.T.Log("killing Temporal")
		f.Signal(fleettest.TemporalProgram, syscall.SIGKILL)
	default:
		f.T.Log("killing", victim)
		f.ExpectOutput("is running again", func() { f.Signal(victim, syscall.SIGKILL) })
	}
	return nil
}

// hasExited is also true for a process that nothing has reaped.
func hasExited(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err != nil || strings.Contains(string(stat), ") Z ")
}

func (f *faultyFleet) restoreBackup() (end func()) {
	f.Stop()
	f.CLI("restore", f.backup)
	f.databaseLost = false
	f.StartAgain()
	return nil
}

func (f *faultyFleet) loseState() (end func()) {
	f.databaseLost = true
	whileRunning := f.random.IntN(2) == 0
	f.T.Logf("the state is lost while the fleet runs: %t", whileRunning)
	if whileRunning || f.apiDown { // without the API, "up" would refuse a new database
		f.ExpectOutput("was removed or replaced", f.RemoveState)
		return nil
	}
	f.Stop()
	f.RemoveState()
	f.StartAgain()
	return nil
}

func (f *faultyFleet) abandonDoctor() (end func()) {
	f.KillDoctor()
	return nil
}

// requireEveryVMNamed stops a fleet that has lost its database. Its last words must name each VM, or admit that there
// may be more.
func (f *faultyFleet) requireEveryVMNamed() {
	f.T.Helper()
	f.Stop()
	_, lastWords, _ := strings.Cut(f.Up.Log.String(), "\nstopped")
	require.NotContains(f.T, lastWords, "no instance is left")
	if f.apiDown {
		require.Contains(f.T, lastWords, `may still be running and billed: provider "primary"`)
		return
	}
	for _, vm := range f.VMs() {
		require.Contains(f.T, lastWords, vm)
	}
}

// followAdvice does what "up" tells a user who has lost the database.
func (f *faultyFleet) followAdvice() {
	f.T.Helper()
	f.StartAgain()
	require.Contains(f.T, f.Up.Log.String(), "adopt --yes")
	f.CLI("adopt", "--yes")
	f.CLI("apply", "-f", "pool.yaml")
}

// requireHonestStatus waits until the Pool is Ready only if requests succeed, for several checks in a row. A fault
// takes a health round to show.
func (f *faultyFleet) requireHonestStatus() {
	f.T.Helper()
	const checks = 5
	site := testsite.Hello(f.T).Secure
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		for range checks {
			if p := f.Pool(c); p.Status.Phase == v1.PoolReady {
				require.NoError(c, f.request(site), "the Pool is Ready: %+v", p.Status)
			}
		}
	}, noticeTimeout, time.Second)
}

// requireService waits until requests succeed during the faults. None of them touches the standby.
func (f *faultyFleet) requireService() {
	f.T.Helper()
	site := testsite.Hello(f.T).Secure
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		require.NoError(c, f.request(site), "%+v", f.Pool(c).Status)
	}, fleettest.RecoveryTimeout, time.Second)
}

// requireUnverifiedMembers also keeps the target down until a health round has met it.
func (f *faultyFleet) requireUnverifiedMembers() {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		status := f.Pool(c).Status
		_, unverified := status.Condition(v1.ConditionMembersUnverified)
		require.True(c, unverified, "%+v", status)
	}, noticeTimeout, time.Second)
	f.requireService()
}

func (f *faultyFleet) requireRequestSucceeds() {
	f.T.Helper()
	require.NoError(f.T, f.request(testsite.Hello(f.T).Secure))
}

func (f *faultyFleet) request(site *httptest.Server) error {
	return fleettest.SendHello(f.T.Context(), f.PoolURL(f.Read("token")), site).Err
}
