//go:build tools

package operator

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/activities/ownership"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/cloudfleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// laggingClock makes the VMs of a fake cloud old enough for the advised "gc run" to delete them.
type laggingClock struct{}

func (laggingClock) Now() time.Time { return time.Now().Add(-ownership.MinAge) }

// operator uses Temporal's own CLI on a fleet.
type operator struct {
	*fleettest.Env
	program string
	address string
	client  client.Client
}

func newOperator(f *fleettest.Env, program, address string) *operator {
	f.T.Helper()
	o := &operator{Env: f, program: program, address: address}
	o.eventually(func(c *assert.CollectT) {
		var err error
		o.client, err = client.Dial(client.Options{HostPort: address, Logger: devserver.Quiet()})
		require.NoError(c, err)
	})
	f.T.Cleanup(o.client.Close)
	return o
}

// startOperatedFolder starts a fleet under "up", with the default intervals.
func startOperatedFolder(t *testing.T) (*cloudfleet.Fleet, *operator) {
	t.Helper()
	return operateFolder(cloudfleet.NewOn(t, gcefake.Options{Clock: laggingClock{}}))
}

func operateFolder(f *cloudfleet.Fleet) (*cloudfleet.Fleet, *operator) {
	f.T.Helper()
	f.Edit("pool.yaml", "replaceAfter: 10s", "replaceAfter: 30m")
	f.Start()
	f.WaitProblems()
	address := f.Shell(`printf 127.0.0.1:$EGRESSFLEET_TEMPORAL_PORT`)
	return f, newOperator(f.Env, fleettest.Programs()+"/temporal", address)
}

// startOperatedCluster starts a worker without "up", and with the providers "local" and "cloud". Its Temporal is a
// newer one, which can pause whole workflows.
func startOperatedCluster(t *testing.T) (*operator, *gcefake.Server) {
	t.Helper()
	const program = "conda-temporal"
	f := fleettest.NewLocalWithoutTemporal(t)
	port := fmt.Sprint(fleettest.Port(t))
	server := exec.CommandContext(t.Context(), program, "server", "start-dev", "--headless", "--ip", "127.0.0.1",
		"--port", port, "--dynamic-config-value", "frontend.WorkflowPauseEnabled=true")
	server.Env = append(os.Environ(), "TEMPORAL_VERSION_CHECK_DISABLED=1")
	fleettest.Start(t, server)
	o := newOperator(f, program, "127.0.0.1:"+port)
	f.Setenv("TEMPORAL_ADDRESS", o.address)
	f.Setenv("EGRESSFLEET_API_PORT", f.APIPort)

	cloud := gcefake.Start(t, gcefake.Options{Clock: laggingClock{}})
	cloud.Addresses(func(uint64) string { return "127.0.0.1" })
	f.Write("providers.yaml", f.Read("providers.yaml")+fmt.Sprintf(`- name: cloud
  type: gcp
  gcp: {project: example-proj, zones: [us-central1-a], firewall: managed, sourceRanges: [127.0.0.0/8],
    endpoint: "%s", insecureNoAuthentication: true}
`, cloud.URL))
	// The long interval keeps a scheduled collection from doing the work of the advised one.
	f.WriteConfig("e2e", "gc: {interval: 24h}\n")
	f.StartWorker()
	return o, cloud
}

func (o *operator) eventually(check func(*assert.CollectT)) {
	o.T.Helper()
	require.EventuallyWithT(o.T, check, fleettest.StatusTimeout, time.Second)
}

func (o *operator) temporal(args ...string) {
	o.T.Helper()
	args = append(args, "--address", o.address)
	var out []byte
	var err error
	o.eventually(func(c *assert.CollectT) {
		out, err = exec.CommandContext(o.T.Context(), o.program, args...).CombinedOutput()
		require.NotContains(c, string(out), "Workflow is busy") // the server asks for another try
	})
	require.NoError(o.T, err, "%v: %s", args, out)
}

func (o *operator) describe(c require.TestingT, id string) *workflowservice.DescribeWorkflowExecutionResponse {
	d, err := o.client.DescribeWorkflow(o.T.Context(), id, "")
	require.NoError(c, err, id)
	return d.RawResponse
}

// waitRun waits until a workflow has an open run that a worker has begun, and returns its ID.
func (o *operator) waitRun(id string) (run string) {
	o.T.Helper()
	o.eventually(func(c *assert.CollectT) {
		d := o.describe(c, id)
		require.Equal(c, enums.WORKFLOW_EXECUTION_STATUS_RUNNING, d.GetWorkflowExecutionInfo().GetStatus(), id)
		require.Nil(c, d.GetPendingWorkflowTask())
		run = d.GetWorkflowExecutionInfo().GetExecution().GetRunId()
	})
	return run
}

// act runs "temporal workflow ACTION", and waits until the run has stopped running.
func (o *operator) act(action, id string, flags ...string) {
	o.T.Helper()
	run := o.waitRun(id)
	if action == "reset" {
		flags = append(flags, "--type", "FirstWorkflowTask", "--reason", "test")
	}
	o.temporal(append([]string{"workflow", action, "--workflow-id", id}, flags...)...)
	o.eventually(func(c *assert.CollectT) {
		d, err := o.client.DescribeWorkflow(o.T.Context(), id, run)
		if action == "delete" {
			require.ErrorContains(c, err, "not found")
			return
		}
		require.NoError(c, err)
		require.NotEqual(c, enums.WORKFLOW_EXECUTION_STATUS_RUNNING, d.Status)
	})
}

// pauseActivity pauses the activity for which a workflow waits. It tries again if that ends meanwhile.
func (o *operator) pauseActivity(id string) {
	o.T.Helper()
	o.eventually(func(c *assert.CollectT) {
		isPaused := false
		for _, a := range o.describe(c, id).GetPendingActivities() {
			isPaused = isPaused || a.GetState() == enums.PENDING_ACTIVITY_STATE_PAUSED
			if !a.GetPaused() {
				_ = exec.CommandContext(o.T.Context(), o.program, "activity", "pause", "--address", o.address,
					"--workflow-id", id, "--activity-id", a.GetActivityId()).Run()
			}
		}
		require.True(c, isPaused)
	})
}

// follow waits until "status" names a problem, and runs the advised command that starts with prefix, as printed.
func (o *operator) follow(kind, pattern, prefix string) {
	o.T.Helper()
	start := time.Now()
	_, p := o.WaitProblem(kind, pattern)
	o.T.Logf("named after %s: %s", time.Since(start).Round(time.Second), p.Summary)
	quoted := regexp.MustCompile(`"(` + prefix + `[^"]*)"`).FindStringSubmatch(p.Next)
	require.NotNil(o.T, quoted, p.Next)
	command := strings.Fields(quoted[1])
	if command[0] == fleettest.TemporalProgram {
		o.temporal(command[1:]...)
	} else {
		o.CLI(command[1:]...)
	}
}

// unpauseAsAdvised follows the advice for one paused workflow.
func (o *operator) unpauseAsAdvised(id string) {
	o.T.Helper()
	o.follow(v1.ProblemWorkflowPaused, "workflow "+regexp.QuoteMeta(id)+" is paused", fleettest.TemporalProgram)
}

func (o *operator) ban(proxy, site string) {
	o.T.Helper()
	report := map[string]string{"proxy": "default/" + proxy, "domain": site, "kind": "banned"}
	o.Expect(http.StatusOK, http.MethodPost, "/v1/discovery/report", report)
	o.waitBan(site)
}

// waitBan asks the CLI, which has only Temporal to go by.
func (o *operator) waitBan(site string) {
	o.T.Helper()
	o.eventually(func(c *assert.CollectT) {
		out, _ := o.TryRun("egressfleet", "get", "bans")
		require.Contains(c, out, site)
	})
}
