//go:build tools

package unattended

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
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
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// The tests of this file make the slips of an owner, and judge by the cloud's own record.

func TestUnattended_CeilingHoldsThroughATypoAndAKill(t *testing.T) {
	t.Parallel()
	const ceiling = 5
	f := newSingleCloudFleet(t, ceiling)
	const worstCase = `worst case: at most 151\.92 USD a month, plus a minute .*; traffic has no bound`
	require.Regexp(t, `maxInstances is 5.*`+worstCase, doctor(f))
	f.Start()
	require.Contains(t, f.Up.Log.String(), "cost of pool default/default: 30.00 USD a month for 3 instances")

	// The cloud lists no new VM until the next worker has started.
	f.Primary.SetPace(gcefake.Pace{ListLag: 45 * time.Second})
	answerCreates := f.Primary.Inject(gcefake.Fault{Method: "instances.insert", After: true, Hang: true})
	f.Edit("pool.yaml", "replicas: 3", "replicas: 40")
	applied := f.CLI("apply", "-f", "pool.yaml")
	require.Contains(t, applied, "400.00 USD a month for 40 instances with their addresses; it was 30.00 USD for 3")
	require.Contains(t, applied, "35 more than it may create")
	fleettest.Eventually(t, func() bool { return len(f.VMs()) == ceiling })
	f.ExpectOutput("is running again", func() { f.Signal(fleettest.WorkerProgram, syscall.SIGKILL) })
	answerCreates()
	f.CLIAfterRestart("scale", "default", "--replicas", "50")

	s, _ := f.WaitProblem(v1.ProblemPoolFailing, `5 of 50 members ready.*maxInstances is 5.*raise maxInstances`)
	require.Contains(t, s.CostBound, "at most 151.92 USD a month")
	f.RequireCostOfVMs()
	f.RequireEveryMemberServes()
	f.WaitOutput("WARNING: Pool default is stalled")
	require.Equal(t, ceiling, cloudfleet.Peak(f.Primary))

	f.Primary.SetPace(gcefake.Pace{})
	f.Edit("providers.yaml", "maxInstances: 5", "maxInstances: 7")
	fleettest.Eventually(t, func() bool { return len(f.VMs()) == 7 })

	f.Edit("providers.yaml", "maxInstances: 7", "maxInstances: 4")
	require.EventuallyWithT(t, func(c *assert.CollectT) { // two of them keep the ListLag with which they were created
		require.Contains(c, doctor(f), "worst case: at most 172.30 USD a month", "the seven are still billed")
	}, fleettest.Timeout, time.Second)
	require.Contains(t, f.CLI("scale", "default", "--replicas", "3", "--wait"), "it was 500.00 USD for 50")
	f.WaitOneSet(fleettest.Timeout)
	f.Rotate()
	f.WaitProblems(v1.ProblemProcessRestarted)
	f.WaitOutput("resolved: Pool default")
	require.Equal(t, 7, cloudfleet.Peak(f.Primary))
	f.RequireDownLeavesNothing()
}

func doctor(f *cloudfleet.Fleet, args ...string) string {
	out, _ := f.TryRun("egressfleet", append([]string{"doctor"}, args...)...)
	return strings.Join(strings.Fields(out), " ")
}

func TestUnattended_StatusDescribesWhatRunsAfterEachEdit(t *testing.T) {
	t.Parallel()
	f := newSingleCloudFleet(t, 8)
	f.Edit("providers.yaml", "machineType: e2-small", "machineType: e2-standard-4")
	f.Start()
	f.Edit("providers.yaml", "machineType: e2-standard-4", "machineType: e2-small")
	f.CLI("restart")
	f.RequireCostOfVMs()

	// The second name is applied only during this run, and is dropped while the fleet is stopped.
	f.Edit("pool.yaml", "{name: default}", "{name: second}")
	f.CLI("apply", "-f", "pool.yaml", "--wait")
	f.RunStep(f.WaitFirstProblem(v1.ProblemLeftInFleet, `^Pool default is no longer in pool.yaml, but still keeps 3`))
	f.WaitProblems()
	f.Stop()
	f.Edit("pool.yaml", "{name: second}", "{name: default, namespace: third}")
	f.Start()
	f.RunStep(f.WaitFirstProblem(v1.ProblemLeftInFleet, `^Pool second `))
	f.WaitProblems()
	fleettest.Eventually(t, func() bool { return len(f.VMs()) == cloudfleet.Replicas })
	f.RequireCostOfVMs()
	require.Contains(t, f.CLI("down"), "no instance is left")
	require.Empty(t, f.VMs())
}

func TestUnattended_EditThatStrandsVMsIsRefused(t *testing.T) {
	t.Parallel()
	f := newSingleCloudFleet(t, 8)
	f.Start()
	vms := f.WaitOneSet(fleettest.Timeout)
	good := f.Read("providers.yaml")
	repointed := strings.Replace(good, f.Primary.URL, f.Standby.URL, 1)

	f.Edit("providers.yaml", "name: primary", "name: renamed")
	f.WaitProblem(v1.ProblemInvalidEdit, `"primary" still has instances, so it cannot be renamed.*drain.*--skip-cleanup`)
	f.WaitOutput("cannot be renamed or removed")

	f.Stop()
	f.Write("providers.yaml", repointed)
	f.StartAgain()
	f.WaitProblem(v1.ProblemInvalidEdit, `previous one stays in force.*lead to another place`)
	f.CLI("check", "run")

	// Like a worker of a cluster, the next one has no last good file.
	f.Stop()
	require.NoError(t, os.Remove(f.Path("state/gateway/last-good.json")))
	f.StartAgain()
	f.WaitProblem(v1.ProblemInvalidEdit, `out of service: primary.*lead to none of them`)
	f.Write("providers.yaml", good)
	f.WaitProblems()
	require.ElementsMatch(t, vms, f.VMs())

	// The account is lost, and the edit applies once its proxies are given up.
	restore := f.Primary.Inject(gcefake.Fault{Answer: gcefake.Captured("get-401")})
	f.Write("providers.yaml", repointed)
	f.WaitProblem(v1.ProblemInvalidEdit, `lead to another place`)
	f.CLI("delete", "pool", "default", "--skip-cleanup", "--reason", "the account is lost")
	fleettest.Eventually(t, func() bool {
		isRefusal := func(p v1.FleetProblem) bool { return p.Kind == v1.ProblemInvalidEdit }
		return !slices.ContainsFunc(f.FleetStatus(t).Problems, isRefusal)
	})
	f.CLI("apply", "-f", "pool.yaml", "--wait")
	require.Len(t, f.Standby.Instances(), cloudfleet.Replicas)

	restore()
	f.Edit("providers.yaml", "name: primary", "name: renamed")
	f.WaitProblem(v1.ProblemInvalidEdit, `cannot be renamed`)
	require.Contains(t, f.CLI("down"), "no instance is left")
	require.Empty(t, f.VMs())
}

func TestUnattended_EditedLoginIsRefusedOrRollsOutAcrossRestarts(t *testing.T) {
	t.Parallel()
	f := newSingleCloudFleet(t, 4)
	f.Start()
	before := f.WaitOneSet(fleettest.Timeout)
	old := strings.TrimSpace(f.Read("secrets/proxy/login"))
	f.Write("secrets/proxy/login", "crawler:a-new-password\n")
	f.WaitProblem(v1.ProblemPoolFailing, `cloud-init sets another login.*Copy the login into the cloud-init`)
	f.CLI("restart")
	f.RequireEveryMemberServes()
	require.Equal(t, cloudfleet.Replicas, cloudfleet.Peak(f.Primary))

	stall := f.Primary.Inject(gcefake.Fault{Method: "instances.delete", Drop: true})
	f.Edit("secrets/proxy/cloud-init", old, "crawler:a-new-password")
	fleettest.Eventually(t, func() bool { return len(f.VMs()) > cloudfleet.Replicas })
	f.Stop()
	f.StartAgain()
	fleettest.Eventually(t, func() bool { return f.FleetStatus(t).ReadyProxies >= cloudfleet.Replicas })
	f.RequireEveryMemberServes()

	stall()
	require.Eventually(t, func() bool {
		return !slices.ContainsFunc(f.VMs(), func(vm string) bool { return slices.Contains(before, vm) })
	}, fleettest.RecoveryTimeout, time.Second)
	f.WaitProblems()
	f.RequireEveryMemberServes()
	require.NotContains(t, f.Up.Log.String()+f.Read("state/log/worker.log"), "a-new-password")
}

func TestUnattended_BlockedProxiesRetryWhenTheAccountReturnsDuringAStop(t *testing.T) {
	t.Parallel()
	f := newSingleCloudFleet(t, 4)
	f.Start()
	restore := f.Primary.Inject(gcefake.Fault{Answer: gcefake.Captured("get-401")})
	f.WaitProblem(v1.ProblemProviderFailing, `rejects its credentials`)
	f.CLI("replace", f.Members()[0].Metadata.Name)
	isBlocked := func(p v1.Proxy) bool { return p.Status.Phase == v1.PhaseBlocked }
	fleettest.Eventually(t, func() bool { return slices.ContainsFunc(f.Members(), isBlocked) })

	f.Stop()
	restore()
	f.StartAgain()
	f.WaitProblems()
	require.False(t, slices.ContainsFunc(f.Members(), isBlocked))
}

func TestUnattended_CheckRunUpdatesStatus(t *testing.T) {
	t.Parallel()
	f := cloudfleet.New(t)
	f.Edit("egressfleet.yaml", "\napi:", "\ncheck: {interval: 1h}\napi:")
	f.Start()
	restore := f.Primary.Inject(gcefake.Fault{Answer: gcefake.Captured("get-401")})
	f.CLI("check", "run")
	f.WaitProblem(v1.ProblemProviderFailing, `rejects its credentials`)
	restore()
	f.CLI("check", "run")
	f.WaitProblems()
}

// Both copies have the same address, so only their VMs show that there are two.
func TestUnattended_TwoCopiesNoticeEachOtherAndKeepTheirVMs(t *testing.T) {
	t.Parallel()
	f := newSingleCloudFleet(t, 12)
	f.Edit("egressfleet.yaml", "\napi:", "\ngc: {interval: 5s}\napi:")
	f.Start()
	f.Stop()
	other := &cloudfleet.Fleet{Supervised: fleettest.NewSupervised(t), Primary: f.Primary, Standby: f.Standby}
	other.Setenv("SSL_CERT_FILE", f.Path("ca.pem"))
	f.Shell("cp -a *.yaml token secrets state " + other.Dir)
	f.Start()
	other.Start()

	f.CLI("rotate", "default", "--wait")
	step := f.WaitFirstProblem(v1.ProblemSecondCopy, `^Another copy of this folder seems to have created`).Next
	require.Contains(t, step, `"egressfleet gc run --force --include-unproven"`)
	other.WaitFirstProblem(v1.ProblemSecondCopy, `^Another copy`)
	hasTwoSets := func() bool { return len(f.VMs()) == 2*cloudfleet.Replicas }
	require.Eventually(t, hasTwoSets, fleettest.StatusTimeout, time.Second)

	settled := f.VMs()
	other.Stop()
	other.Start()
	for _, folder := range []*cloudfleet.Fleet{f, other} {
		require.Contains(t, collectNow(folder, gc.Input{}), "another copy of the fleet")
	}
	require.ElementsMatch(t, settled, f.VMs())

	other.Stop()
	collectNow(f, gc.Input{Force: true, Unproven: true})
	f.WaitProblems()
	f.WaitOneSet(fleettest.Timeout)
}

// collectNow is "gc run" without the ten minutes for which it spares a new VM. It returns the result as JSON.
func collectNow(f *cloudfleet.Fleet, in gc.Input) string {
	f.T.Helper()
	in.MinAge = time.Nanosecond
	input, err := json.Marshal(in)
	require.NoError(f.T, err)
	return f.Shell(fmt.Sprintf(`%s workflow execute --address 127.0.0.1:$EGRESSFLEET_TEMPORAL_PORT -o json `+
		`--type %s --task-queue %s --input '%s'`,
		filepath.Join(f.Bin, fleettest.TemporalProgram), gc.WorkflowType, proxy.TaskQueue, input))
}

func TestUnattended_RestoreAsRootWritesAsTheFoldersOwner(t *testing.T) {
	t.Parallel()
	const nobody = 65534
	f := fleettest.NewSupervised(t)
	f.Start()
	backup := filepath.Join(t.TempDir(), "backup.tar.gz")
	f.CLI("backup", backup)
	home := t.TempDir()
	require.NoError(t, os.Chmod(filepath.Dir(home), 0o711))
	require.NoError(t, os.Chown(home, nobody, nobody), "this test needs root")

	require.Contains(t, f.CLI("restore", backup, home), "restored the database")
	require.FileExists(t, filepath.Join(home, "state/temporal.db"))
	require.NoError(t, filepath.Walk(home, func(path string, info fs.FileInfo, err error) error {
		require.NoError(t, err)
		assert.EqualValues(t, nobody, info.Sys().(*syscall.Stat_t).Uid, path)
		return nil
	}))
}

func TestUnattended_BudgetStaysSpentInAnotherStateDir(t *testing.T) {
	t.Parallel()
	f := fleettest.NewSupervised(t)
	f.Edit("egressfleet.yaml", "  # budgets:", "  budgets: [{token: admin, bytes: 1kB, per: month}] #")
	f.Start()
	site := testsite.Hello(t).Plain
	fleettest.Eventually(t, func() bool {
		return fleettest.StatusThrough(t, f.PoolURL(f.Read("token")), site.URL) == http.StatusForbidden
	})
	f.CLI("down")
	f.Setenv("EGRESSFLEET_GATEWAY_STATE_DIR", t.TempDir())
	f.Start()
	require.Equal(t, http.StatusForbidden, fleettest.StatusThrough(t, f.PoolURL(f.Read("token")), site.URL))
}

// newSingleCloudFleet returns a fleet whose Pool uses only the provider "primary", and adds one member at a time.
func newSingleCloudFleet(t *testing.T, maxInstances int) *cloudfleet.Fleet {
	t.Helper()
	f := cloudfleet.New(t)
	f.LimitAndPrice(maxInstances)
	f.Edit("egressfleet.yaml", "\napi:", "\ncheck: {interval: 10s}\ndrift: {interval: 5s}\napi:")
	f.Edit("pool.yaml", ", {provider: standby, standby: true}", "")
	f.Edit("pool.yaml", "maxSurge: 100%", "maxSurge: 1")
	f.Edit("pool.yaml", "replaceAfter: 10s", "replaceAfter: 30m")
	return f
}
