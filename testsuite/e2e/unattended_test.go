//go:build tools

package e2e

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
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// The tests of this file make the slips of an owner, and judge by the cloud's own record.

func TestUnattended_CeilingHoldsThroughATypoAndAKill(t *testing.T) {
	t.Parallel()
	const ceiling = 5
	f := newSingleCloudFleet(t, ceiling)
	require.Regexp(t, `(?s)maxInstances is 5.*worst case: at most 151\.92 USD a month; traffic has no bound`, f.doctor())
	f.start()
	require.Contains(t, f.up.Log.String(), "cost of pool default/default: 30.00 USD a month for 3 instances")

	// The cloud lists no new VM until the next worker has started.
	f.primary.SetPace(gcefake.Pace{ListLag: 45 * time.Second})
	answerCreates := f.primary.Inject(gcefake.Fault{Method: "instances.insert", After: true, Hang: true})
	f.edit("pool.yaml", "replicas: 3", "replicas: 40")
	applied := f.starter("apply", "-f", "pool.yaml")
	require.Contains(t, applied, "400.00 USD a month for 40 instances with their addresses; it was 30.00 USD for 3")
	require.Contains(t, applied, "35 more than it may create")
	fleettest.Eventually(t, func() bool { return len(f.vms()) == ceiling })
	f.expectOutput("is running again", func() { f.signal(workerProgram, syscall.SIGKILL) })
	answerCreates()
	f.starter("scale", "default", "--replicas", "50")

	s, _ := f.waitProblem(v1.ProblemPoolFailing, `5 of 50 members ready.*maxInstances is 5.*raise maxInstances`)
	require.Contains(t, s.CostBound, "at most 151.92 USD a month")
	f.requireCostOfVMs()
	f.requireEveryMemberServes()
	f.waitOutput("WARNING: Pool default is stalled")
	require.Equal(t, ceiling, peak(f.primary))

	f.primary.SetPace(gcefake.Pace{})
	f.edit("providers.yaml", "maxInstances: 5", "maxInstances: 7")
	fleettest.Eventually(t, func() bool { return len(f.vms()) == 7 })

	f.edit("providers.yaml", "maxInstances: 7", "maxInstances: 4")
	require.Contains(t, f.doctor(), "worst case: at most 172.30 USD a month", "the seven are still billed")
	require.Contains(t, f.starter("scale", "default", "--replicas", "3", "--wait"), "it was 500.00 USD for 50")
	f.waitOneSet(fleettest.Timeout)
	f.rotate()
	f.waitProblems(v1.ProblemProcessRestarted)
	f.waitOutput("resolved: Pool default")
	require.Equal(t, 7, peak(f.primary))
	f.requireDownLeavesNothing()
}

func (f *cloudFleet) doctor(args ...string) string {
	out, _ := f.TryRun("starter", append([]string{"doctor"}, args...)...)
	return strings.Join(strings.Fields(out), " ")
}

func TestUnattended_StatusDescribesWhatRunsAfterEachEdit(t *testing.T) {
	t.Parallel()
	f := newSingleCloudFleet(t, 8)
	f.edit("providers.yaml", "machineType: e2-small", "machineType: e2-standard-4")
	f.start()
	f.edit("providers.yaml", "machineType: e2-standard-4", "machineType: e2-small")
	f.starter("restart")
	f.requireCostOfVMs()

	// The second name is applied only during this run, and is dropped while the fleet is stopped.
	f.edit("pool.yaml", "{name: default}", "{name: second}")
	f.starter("apply", "-f", "pool.yaml", "--wait")
	f.runStep(f.waitFirstProblem(v1.ProblemLeftInFleet, `^Pool default is no longer in pool.yaml, but still keeps 3`))
	f.waitProblems()
	f.stop()
	f.edit("pool.yaml", "{name: second}", "{name: default, namespace: third}")
	f.start()
	f.runStep(f.waitFirstProblem(v1.ProblemLeftInFleet, `^Pool second `))
	f.waitProblems()
	fleettest.Eventually(t, func() bool { return len(f.vms()) == cloudReplicas })
	f.requireCostOfVMs()

	providers := f.Read("providers.yaml")
	f.edit("providers.yaml", "name: primary", "name: renamed")
	f.waitProblem(v1.ProblemProviderRemoved, `^Provider primary .* 3 instances`)
	f.Write("providers.yaml", strings.Replace(providers, f.primary.URL, f.standby.URL, 1))
	f.waitProblem(v1.ProblemUnownedInstances, `no longer leads to these instances`)
	require.Contains(t, f.starter("down"), "no instance is left")
	require.Empty(t, f.vms())
}

func TestUnattended_EditedLoginIsRefusedOrRollsOutAcrossRestarts(t *testing.T) {
	t.Parallel()
	f := newSingleCloudFleet(t, 4)
	f.start()
	before := f.waitOneSet(fleettest.Timeout)
	old := strings.TrimSpace(f.Read("secrets/proxy/login"))
	f.Write("secrets/proxy/login", "crawler:a-new-password\n")
	f.waitProblem(v1.ProblemPoolFailing, `cloud-init sets another login.*Copy the login into the cloud-init`)
	f.starter("restart")
	f.requireEveryMemberServes()
	require.Equal(t, cloudReplicas, peak(f.primary))

	stall := f.primary.Inject(gcefake.Fault{Method: "instances.delete", Drop: true})
	f.edit("secrets/proxy/cloud-init", old, "crawler:a-new-password")
	fleettest.Eventually(t, func() bool { return len(f.vms()) > cloudReplicas })
	f.stop()
	f.startAgain()
	fleettest.Eventually(t, func() bool { return f.fleetStatus(t).ReadyProxies >= cloudReplicas })
	f.requireEveryMemberServes()

	stall()
	require.Eventually(t, func() bool {
		return !slices.ContainsFunc(f.vms(), func(vm string) bool { return slices.Contains(before, vm) })
	}, recoveryTimeout, time.Second)
	f.waitProblems()
	f.requireEveryMemberServes()
	require.NotContains(t, f.up.Log.String()+f.Read("state/log/worker.log"), "a-new-password")
}

func TestUnattended_BlockedProxiesRetryWhenTheAccountReturnsDuringAStop(t *testing.T) {
	t.Parallel()
	f := newSingleCloudFleet(t, 4)
	f.start()
	restore := f.primary.Inject(gcefake.Fault{Answer: gcefake.Captured("get-401")})
	f.waitProblem(v1.ProblemProviderFailing, `rejects its credentials`)
	f.starter("replace", f.members()[0].Metadata.Name)
	isBlocked := func(p v1.Proxy) bool { return p.Status.Phase == v1.PhaseBlocked }
	fleettest.Eventually(t, func() bool { return slices.ContainsFunc(f.members(), isBlocked) })

	f.stop()
	restore()
	f.startAgain()
	f.waitProblems()
	require.False(t, slices.ContainsFunc(f.members(), isBlocked))
}

func TestUnattended_CheckRunUpdatesStatus(t *testing.T) {
	t.Parallel()
	f := newCloudFleet(t)
	f.edit("egressfleet.yaml", "\napi:", "\ncheck: {interval: 1h}\napi:")
	f.start()
	restore := f.primary.Inject(gcefake.Fault{Answer: gcefake.Captured("get-401")})
	f.starter("check", "run")
	f.waitProblem(v1.ProblemProviderFailing, `rejects its credentials`)
	restore()
	f.starter("check", "run")
	f.waitProblems()
}

// Both copies have the same address, so only their VMs show that there are two.
func TestUnattended_TwoCopiesNoticeEachOtherAndKeepTheirVMs(t *testing.T) {
	t.Parallel()
	f := newSingleCloudFleet(t, 12)
	f.edit("egressfleet.yaml", "\napi:", "\ngc: {interval: 5s}\napi:")
	f.start()
	f.stop()
	other := &cloudFleet{supervisedFleet: newSupervisedFleet(t), primary: f.primary, standby: f.standby}
	other.Setenv("SSL_CERT_FILE", f.Path("ca.pem"))
	f.Shell("cp -a *.yaml token secrets state " + other.Dir)
	f.start()
	other.start()

	f.starter("rotate", "default", "--wait")
	step := f.waitFirstProblem(v1.ProblemSecondCopy, `^Another copy of this folder seems to have created`).Next
	require.Contains(t, step, `"egressfleet gc run --force --include-unproven"`)
	other.waitFirstProblem(v1.ProblemSecondCopy, `^Another copy`)
	require.Eventually(t, func() bool { return len(f.vms()) == 2*cloudReplicas }, statusTimeout, time.Second)

	settled := f.vms()
	other.stop()
	other.start()
	for _, folder := range []*cloudFleet{f, other} {
		require.Contains(t, folder.collectNow(gc.Input{}), "another copy of the fleet")
	}
	require.ElementsMatch(t, settled, f.vms())

	other.stop()
	f.collectNow(gc.Input{Force: true, Unproven: true})
	f.waitProblems()
	f.waitOneSet(fleettest.Timeout)
}

// collectNow is "gc run" without the ten minutes for which it spares a new VM. It returns the result as JSON.
func (f *cloudFleet) collectNow(in gc.Input) string {
	f.T.Helper()
	in.MinAge = time.Nanosecond
	input, err := json.Marshal(in)
	require.NoError(f.T, err)
	return f.Shell(fmt.Sprintf(`%s workflow execute --address 127.0.0.1:$EGRESSFLEET_TEMPORAL_PORT -o json `+
		`--type %s --task-queue %s --input '%s'`,
		filepath.Join(f.Bin, temporalProgram), gc.WorkflowType, proxy.TaskQueue, input))
}

func TestUnattended_RestoreAsRootWritesAsTheFoldersOwner(t *testing.T) {
	t.Parallel()
	const nobody = 65534
	f := newSupervisedFleet(t)
	f.start()
	backup := filepath.Join(t.TempDir(), "backup.tar.gz")
	f.starter("backup", backup)
	home := t.TempDir()
	require.NoError(t, os.Chmod(filepath.Dir(home), 0o711))
	require.NoError(t, os.Chown(home, nobody, nobody), "this test needs root")

	require.Contains(t, f.starter("restore", backup, home), "restored the database")
	require.FileExists(t, filepath.Join(home, "state/temporal.db"))
	require.NoError(t, filepath.Walk(home, func(path string, info fs.FileInfo, err error) error {
		require.NoError(t, err)
		assert.EqualValues(t, nobody, info.Sys().(*syscall.Stat_t).Uid, path)
		return nil
	}))
}

func TestUnattended_BudgetStaysSpentInAnotherStateDir(t *testing.T) {
	t.Parallel()
	f := newSupervisedFleet(t)
	f.edit("egressfleet.yaml", "  # budgets:", "  budgets: [{token: admin, bytes: 1kB, per: month}] #")
	f.start()
	site := startSite(t, false)
	fleettest.Eventually(t, func() bool {
		return statusThrough(t, f.poolURL(f.Read("token")), site.URL) == http.StatusForbidden
	})
	f.starter("down")
	f.Setenv("EGRESSFLEET_GATEWAY_STATE_DIR", t.TempDir())
	f.start()
	require.Equal(t, http.StatusForbidden, statusThrough(t, f.poolURL(f.Read("token")), site.URL))
}
