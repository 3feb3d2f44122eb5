//go:build tools

package operator

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/cloudfleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// The tests of this file act on each kind of workflow with Temporal's CLI. The fleet must repair the result, or
// "status" must name it, with a step that works.

const defaultPoolID = "pool/default/default"

func firstMemberID(f *cloudfleet.Fleet) string {
	return proxy.WorkflowID("default", f.Members()[0].Metadata.Name)
}

func TestOperator_EndsAMember(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ action, step string }{
		"terminate":          {"terminate", "egressfleet gc run"},
		"delete and collect": {"delete", "egressfleet gc run"},
		"delete and adopt":   {"delete", "egressfleet adopt"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, o := startOperatedFolder(t)
			f.CLI("gc", "pause") // so that the advised step has to do the work
			o.act(tc.action, firstMemberID(f))
			o.follow(v1.ProblemUnownedInstances, `^1 instance runs without a proxy`, tc.step)
			f.WaitOneSet(fleettest.StatusTimeout)
			f.CLI("gc", "resume")
			f.WaitProblems()
			f.RequireEveryMemberServes()
		})
	}
}

func TestOperator_ResetsPausesAndCancelsAMember(t *testing.T) {
	t.Parallel()
	f, o := startOperatedFolder(t)
	before := f.WaitOneSet(fleettest.StatusTimeout)
	id := firstMemberID(f)
	o.act("reset", id)
	o.pauseActivity(id)
	o.unpauseAsAdvised(id)
	f.WaitProblems()
	require.ElementsMatch(t, before, f.WaitOneSet(fleettest.StatusTimeout))

	o.act("cancel", id)
	require.NotElementsMatch(t, before, f.WaitOneSet(fleettest.StatusTimeout))
	f.WaitProblems()
	f.RequireEveryMemberServes()
}

func TestOperator_ActsOnAPool(t *testing.T) {
	t.Parallel()
	f, o := startOperatedFolder(t)
	before := f.Rotate()
	o.act("reset", defaultPoolID)
	f.WaitOneSet(fleettest.StatusTimeout)

	o.pauseActivity(defaultPoolID)
	o.act("cancel", firstMemberID(f))
	o.unpauseAsAdvised(defaultPoolID)
	members := f.WaitOneSet(fleettest.StatusTimeout)
	require.NotElementsMatch(t, before, members)

	for _, action := range []string{"terminate", "delete"} {
		o.act(action, defaultPoolID)
		o.follow(v1.ProblemPoolFailing, `^Pool default is missing`, "egressfleet apply")
		f.WaitProblems()
		require.ElementsMatch(t, members, f.WaitOneSet(fleettest.StatusTimeout), action)
	}

	o.act("cancel", defaultPoolID)
	require.Empty(t, f.VMs())
	o.follow(v1.ProblemNoExits, `no exit`, "egressfleet apply")
	f.WaitOneSet(fleettest.StatusTimeout)
	f.WaitProblems()
}

func TestOperator_EndsSingleProxiesWithoutUp(t *testing.T) {
	t.Parallel()
	for step, left := range map[string]int{"egressfleet adopt": 2, "egressfleet gc run": 0} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			o, cloud := startOperatedCluster(t)
			for _, action := range []string{"terminate", "delete"} {
				o.Create(action, v1.ProxySpec{Provider: "cloud", Port: fleettest.Port(t)})
				o.WaitRunning(action)
				o.act(action, proxy.WorkflowID("default", action))
			}
			o.follow(v1.ProblemUnownedInstances, `^2 instances run without a proxy`, step)
			o.WaitProblems()
			o.WaitListed(left)
			require.Len(t, cloud.Instances(), left)
		})
	}
}

func TestOperator_PausesAProxyAndAPool(t *testing.T) {
	t.Parallel()
	o, cloud := startOperatedCluster(t)
	o.Create("a", v1.ProxySpec{Provider: "cloud", Port: fleettest.Port(t)})
	o.WaitRunning("a")
	o.Expect(http.StatusCreated, http.MethodPut, fleettest.ShopPath, fleettest.ShopPool(1, fleettest.Port(t)))
	o.WaitListed(2)
	ids := []string{"proxy/default/a", "pool/default/shop"}
	for _, id := range ids {
		o.act("pause", id)
	}
	o.WaitListed(1)
	o.CLI("gc", "run", "--force", "--include-unproven")
	require.Len(t, cloud.Instances(), 1, "a paused proxy still owns its instance")
	require.Regexp(t, `(?m)^shop `, o.CLI("get", "pools"))

	for _, id := range ids {
		o.unpauseAsAdvised(id)
	}
	o.WaitProblems()
	o.WaitListed(2)
}

// No gateway runs during the actions, and none has a disk.
func TestOperator_CannotReopenABudget(t *testing.T) {
	t.Parallel()
	const id = "usage/e2e"
	o, _ := startOperatedCluster(t)
	o.Create("a", v1.ProxySpec{Provider: "local", Port: fleettest.Port(t)})
	o.WaitRunning("a")
	tokens := o.Write("tokens.yaml", fmt.Sprintf("tokens:\n- {name: crawler, sha256: %x, scopes: [gateway]}\n",
		sha256.Sum256([]byte(fleettest.CrawlToken))))
	config := o.Write("gateway.yaml", o.Read("worker.yaml")+
		"gateway: {sites: "+fleettest.NoLimits+", budgets: [{token: crawler, bytes: 1kB, per: month}]}\n")
	site := testsite.Hello(t).Plain
	servedUntilSpent := func() (served int) {
		g := o.StartGateway("--config", config, "--api-tokens-file", tokens)
		defer g.Interrupt()
		fleettest.Eventually(t, func() bool {
			status := fleettest.StatusThrough(t, strings.Replace(g.URL, "//", "//any:"+fleettest.CrawlToken+"@", 1), site.URL)
			if status == http.StatusOK {
				served++
			}
			return status == http.StatusForbidden
		})
		return served
	}
	require.Positive(t, servedUntilSpent())

	for _, action := range []string{"terminate", "cancel", "delete", "reset", "pause"} {
		o.act(action, id)
		o.eventually(func(c *assert.CollectT) {
			require.Nil(c, o.describe(c, id).GetWorkflowExecutionInfo().GetCloseTime())
		})
		require.Zero(t, servedUntilSpent(), action)
	}
	o.unpauseAsAdvised(id)
	o.WaitProblems()
}

func TestOperator_ActsOnTheBansAndTheInstallation(t *testing.T) {
	t.Parallel()
	const feedbackID = "feedback/e2e"
	const installationID = "installation/e2e"
	o, _ := startOperatedCluster(t)
	o.Create("a", v1.ProxySpec{Provider: "local", Port: fleettest.Port(t)})
	o.WaitRunning("a")
	o.ban("a", "shop.test")
	for _, action := range []string{"cancel", "terminate", "delete", "reset"} {
		o.act(action, installationID)
		o.waitRun(installationID)
	}
	for _, id := range []string{installationID, feedbackID} {
		o.act("pause", id)
		o.unpauseAsAdvised(id)
	}
	for _, action := range []string{"terminate", "delete", "reset"} {
		o.restartWorker() // which then has the ban only from Temporal
		o.act(action, feedbackID)
		o.waitBan("shop.test")
	}

	o.restartWorker() // or it may still be about to store again what the reset has lost
	o.act("cancel", feedbackID)
	require.NotContains(t, o.CLI("get", "bans"), "shop.test")
	o.restartWorker()
	o.ban("a", "other.test")
	require.NotContains(t, string(o.Expect(http.StatusOK, http.MethodGet, "/v1/bans", nil)), "shop.test")
}

// restartWorker returns once the new worker has read the bans.
func (o *operator) restartWorker() {
	o.Worker.Interrupt()
	o.StartWorker()
	o.eventually(func(c *assert.CollectT) {
		var bans v1.BanList
		require.True(c, o.GetJSON("/v1/bans", &bans))
		require.False(c, bans.Stale)
	})
}

func allSchedules() []schedules.Schedule {
	return []schedules.Schedule{
		schedules.OrphanGC(), schedules.DriftSweep(), schedules.ProviderCheck(), schedules.HealthRound(),
		schedules.OpenProxyCheck(),
	}
}

func (o *operator) startOutsideProber() {
	config := o.Write("outside.yaml",
		fmt.Sprintf("installation: e2e\nroles: [outside]\nmetrics: {port: %d}\n", fleettest.Port(o.T)))
	fleettest.Start(o.T, o.Command("egressfleet-worker", "--config", config))
	o.scheduleState(schedules.OpenProxyCheck())
}

// scheduleState waits until a schedule exists.
func (o *operator) scheduleState(s schedules.Schedule) (state schedules.State) {
	o.T.Helper()
	o.eventually(func(c *assert.CollectT) {
		var err error
		state, err = fleet.New(o.client, "e2e").ScheduleState(o.T.Context(), s.ID)
		require.NoError(c, err, s.ID)
	})
	return state
}

func TestOperator_DeletesAndPausesEverySchedule(t *testing.T) {
	t.Parallel()
	o, _ := startOperatedCluster(t)
	o.startOutsideProber()
	before := map[string]schedules.State{}
	for _, s := range allSchedules() {
		before[s.ID] = o.scheduleState(s)
		o.temporal("schedule", "delete", "--schedule-id", s.ID)
	}
	for _, s := range allSchedules() {
		after := o.scheduleState(s)
		require.NotEqual(t, before[s.ID].Made, after.Made)
		require.Equal(t, before[s.ID].Every, after.Every)
		o.temporal("schedule", "toggle", "--pause", "--schedule-id", s.ID)
	}
	for _, s := range allSchedules() {
		o.follow(v1.ProblemScheduleStopped, s.Summary+" is paused", "egressfleet")
	}
	o.WaitProblems()
}

// trigger starts a run of a schedule, unless one is open, and returns its workflow ID.
func (o *operator) trigger(s schedules.Schedule, previous string) (id string) {
	o.T.Helper()
	handle := o.client.ScheduleClient().GetHandle(o.T.Context(), s.ID)
	o.eventually(func(c *assert.CollectT) {
		d, err := handle.Describe(o.T.Context())
		require.NoError(c, err)
		id = previous
		for _, action := range d.Info.RecentActions {
			id = action.StartWorkflowResult.WorkflowID
		}
		if id == previous {
			require.NoError(c, handle.Trigger(o.T.Context(), client.ScheduleTriggerOptions{}))
		}
		require.NotEqual(c, previous, id, s.ID)
	})
	return id
}

func (o *operator) waitCompleted(id string) {
	o.T.Helper()
	o.eventually(func(c *assert.CollectT) {
		status := o.describe(c, id).GetWorkflowExecutionInfo().GetStatus()
		require.Equal(c, enums.WORKFLOW_EXECUTION_STATUS_COMPLETED, status, id)
	})
}

// A schedule skips its runs while it believes that one is open, so each action could stop it for good.
func TestOperator_ActsOnScheduledRuns(t *testing.T) {
	t.Parallel()
	o, _ := startOperatedCluster(t)
	o.startOutsideProber()
	latest := map[string]string{} // by schedule
	for _, action := range []string{"terminate", "cancel", "delete", "pause"} {
		o.Worker.Interrupt() // so that the runs stay open
		for _, s := range allSchedules() {
			for isOpen := false; !isOpen; {
				latest[s.ID] = o.trigger(s, latest[s.ID])
				isOpen = o.describe(t, latest[s.ID]).GetWorkflowExecutionInfo().GetCloseTime() == nil
			}
			o.temporal("workflow", action, "--workflow-id", latest[s.ID])
		}
		o.StartWorker()
		for _, s := range allSchedules() {
			if action == "pause" {
				o.unpauseAsAdvised(latest[s.ID])
				// Server 1.31 never delivers a workflow task that was waiting at the pause. That leaves the run to its timeout.
				_ = o.client.TerminateWorkflow(t.Context(), latest[s.ID], "", "test")
			}
			latest[s.ID] = o.trigger(s, latest[s.ID])
			o.waitCompleted(latest[s.ID])
		}
	}
	for _, s := range allSchedules() {
		o.temporal("workflow", "reset", "--workflow-id", latest[s.ID], "--type", "FirstWorkflowTask", "--reason", "test")
		o.waitCompleted(latest[s.ID])
		o.waitCompleted(o.trigger(s, latest[s.ID]))
	}
	o.WaitProblems()
}

func TestOperator_ActsOnAnAdoption(t *testing.T) {
	t.Parallel()
	const id = "adoption/by-hand"
	o, cloud := startOperatedCluster(t)
	for _, action := range []string{"terminate", "cancel", "delete", "reset", "pause"} {
		revive := cloud.Inject(gcefake.Fault{Drop: true})
		adopt := fleettest.Start(t, o.Command("egressfleet", "adopt", "--yes"))
		o.act(action, id)
		revive()
		switch action {
		case "pause":
			o.unpauseAsAdvised(id)
			o.waitCompleted(id)
		case "reset":
			o.waitCompleted(id)
		default:
			require.Error(t, adopt.Wait(), "%s: %s", action, adopt.Log.String())
		}
		o.CLI("adopt", "--yes")
	}
}

// While a probe's workflow is open, it absorbs the requests for another.
func TestOperator_ActsOnAProbe(t *testing.T) {
	t.Parallel()
	const id = "health-probe/default/a"
	o, _ := startOperatedCluster(t)
	o.Create("a", v1.ProxySpec{Provider: "local", Port: fleettest.Port(t)})
	o.WaitRunning("a")
	request := func() { require.NoError(t, fleet.New(o.client, "e2e").RequestProbe(t.Context(), "default", "a")) }
	for _, action := range []string{"terminate", "cancel", "delete", "reset", "pause"} {
		request()
		o.act(action, id)
		if action == "pause" {
			o.unpauseAsAdvised(id)
		}
		request()
		o.waitCompleted(id)
	}
}

func TestOperator_CancelsTemporalsOwnScheduler(t *testing.T) {
	t.Parallel()
	const stuck = `orphaned instances is stuck`
	f, o := startOperatedFolder(t)
	o.temporal("workflow", "cancel", "--workflow-id", "temporal-sys-scheduler:orphan-gc")
	f.WaitProblem(v1.ProblemScheduleStopped, stuck)
	o.temporal("schedule", "delete", "--schedule-id", schedules.DriftSweep().ID)
	o.scheduleState(schedules.DriftSweep())

	f.Stop()
	f.Start()
	o.follow(v1.ProblemScheduleStopped, stuck, fleettest.TemporalProgram)
	o.scheduleState(schedules.OrphanGC())
	f.WaitProblems()
}

func TestOperator_TerminatesEverything(t *testing.T) {
	t.Parallel()
	f, o := startOperatedFolder(t)
	f.CLI("gc", "pause")              // the VMs look old enough for it
	o.act("terminate", defaultPoolID) // first, or it could replace a member meanwhile
	before := f.VMs()
	o.temporal("workflow", "terminate", "--query", `ExecutionStatus = "Running"`, "--reason", "test", "--yes")
	o.follow(v1.ProblemUnownedInstances, `^3 instances .*the gateway has no exit`, "egressfleet adopt")
	o.follow(v1.ProblemPoolFailing, `^Pool default is missing`, "egressfleet apply")
	require.ElementsMatch(t, before, f.WaitOneSet(fleettest.StatusTimeout))
	f.CLI("gc", "resume")
	f.WaitProblems()
	f.RequireEveryMemberServes()
}
