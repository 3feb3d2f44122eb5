//go:build tools

package operator

import (
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/docs/samples/crawljob"
	"github.com/egressfleet/egressfleet/testsuite/harness/cloudfleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const (
	jobQueue = "jobs"
	// jobTimeout leaves a job the time to get its VMs.
	jobTimeout = 90 * time.Second
	// cleanupTime is what the guide promises, with the default drain and intervals.
	cleanupTime = 5 * time.Minute
)

// holdChild starts a Pool or a Proxy with Temporal's default options, and completes at the signal "done".
func holdChild(ctx workflow.Context, kind, name string, spec any) error {
	id := strings.ToLower(kind) + "/default/" + name
	options := workflow.ChildWorkflowOptions{WorkflowID: id, TaskQueue: "egressfleet"}
	workflow.ExecuteChildWorkflow(workflow.WithChildOptions(ctx, options), kind, map[string]any{"spec": spec})
	workflow.GetSignalChannel(ctx, "done").Receive(ctx, nil)
	return nil
}

func (o *operator) startJobWorker() {
	w := worker.New(o.client, jobQueue, worker.Options{DeadlockDetectionTimeout: time.Minute})
	w.RegisterWorkflow(crawljob.Crawl)
	w.RegisterActivity(crawljob.CheckReady)
	w.RegisterActivity(crawljob.Fetch)
	w.RegisterWorkflow(holdChild)
	require.NoError(o.T, w.Start())
	o.T.Cleanup(w.Stop)
}

func (o *operator) start(options client.StartWorkflowOptions, workflowType any, args ...any) client.WorkflowRun {
	o.T.Helper()
	run, err := o.client.ExecuteWorkflow(o.T.Context(), options, workflowType, args...)
	require.NoError(o.T, err)
	return run
}

// jobSpec returns the spec of the folder's Pool, with one member and the default drain.
func jobSpec(f *cloudfleet.Fleet) v1.PoolSpec {
	spec := f.Pool(f.T).Spec
	spec.Replicas = new(1)
	spec.Template.Spec.DrainTimeout = ""
	return spec
}

func requireOnly(f *cloudfleet.Fleet, vms []string) {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		require.ElementsMatch(c, vms, f.VMs())
	}, cleanupTime, time.Second)
}

func TestJob_OfTheGuideLeavesNoVMHoweverItEnds(t *testing.T) {
	t.Parallel()
	f, o := operateFolder(cloudfleet.New(t)) // whose VMs are too new for orphan collection
	before := f.WaitOneSet(fleettest.StatusTimeout)
	gateway, err := url.Parse(f.PoolURL(f.Read("token")))
	require.NoError(t, err)
	token, _ := gateway.User.Password()
	// No other test reads these, and t.Setenv would forbid t.Parallel.
	require.NoError(t, os.Setenv("GATEWAY_ADDRESS", gateway.Host)) //nolint:usetesting // see above
	require.NoError(t, os.Setenv("GATEWAY_TOKEN", token))          //nolint:usetesting // see above
	o.startJobWorker()

	site := testsite.Start(t, testsite.Options{Answer: func(_ http.ResponseWriter, r *http.Request, _ testsite.Visit) {
		if r.URL.Path != "/completes" {
			<-r.Context().Done()
		}
	}})
	endings := map[string]enums.WorkflowExecutionStatus{
		"completes":  enums.WORKFLOW_EXECUTION_STATUS_COMPLETED,
		"fails":      enums.WORKFLOW_EXECUTION_STATUS_FAILED,
		"cancelled":  enums.WORKFLOW_EXECUTION_STATUS_CANCELED,
		"terminated": enums.WORKFLOW_EXECUTION_STATUS_TERMINATED,
		"times-out":  enums.WORKFLOW_EXECUTION_STATUS_TIMED_OUT,
	}
	for id := range endings {
		options := client.StartWorkflowOptions{ID: id, TaskQueue: jobQueue}
		if id == "times-out" {
			options.WorkflowExecutionTimeout = jobTimeout
		}
		o.start(options, crawljob.Crawl, jobSpec(f), site.Plain.URL+"/"+id)
	}
	o.eventually(func(c *assert.CollectT) {
		require.Len(c, testsite.CountBy(site.Visits(), testsite.ByPath), len(endings))
	})
	exits := testsite.ExitsOf(site.Visits(), false)
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(exits))), len(endings), "each job has an exit of its own")

	o.temporal("workflow", "cancel", "--workflow-id", "cancelled")
	o.temporal("workflow", "terminate", "--workflow-id", "terminated")
	fetch := o.describe(t, "fails").GetPendingActivities()[0].GetActivityId()
	refusal := temporal.NewNonRetryableApplicationError("the crawl has failed", "Test", nil)
	require.NoError(t, o.client.CompleteActivityByID(t.Context(), "default", "fails", "", fetch, nil, refusal))
	for id, want := range endings {
		o.eventually(func(c *assert.CollectT) {
			require.Equal(c, want, o.describe(c, id).GetWorkflowExecutionInfo().GetStatus(), id)
		})
	}

	invalid := o.start(client.StartWorkflowOptions{TaskQueue: jobQueue}, crawljob.Crawl, v1.PoolSpec{}, site.Plain.URL)
	require.ErrorContains(t, invalid.Get(t.Context(), nil), "spec.")
	requireOnly(f, before)
}

func TestJob_TakesItsPoolOrProxyWithIt(t *testing.T) {
	t.Parallel()
	f, o := operateFolder(cloudfleet.New(t))
	before := f.WaitOneSet(fleettest.StatusTimeout)
	o.startJobWorker()

	pool := jobSpec(f)
	single := pool.Template.Spec
	single.Provider = "primary"
	for kind, spec := range map[string]any{"Pool": pool, "Proxy": single} {
		prefix := strings.ToLower(kind)
		o.start(client.StartWorkflowOptions{ID: "parent-" + prefix, TaskQueue: jobQueue}, holdChild, kind, "child", spec)
		o.start(client.StartWorkflowOptions{
			ID: prefix + "/default/bounded", TaskQueue: "egressfleet", WorkflowExecutionTimeout: jobTimeout,
		}, kind, map[string]any{"spec": spec})
	}
	o.eventually(func(c *assert.CollectT) { require.Len(c, f.VMs(), len(before)+4) })

	f.ExpectOutput("running again", func() { // the parents end during a restart
		f.Signal(fleettest.WorkerProgram, syscall.SIGKILL)
		o.temporal("workflow", "signal", "--name", "done", "--workflow-id", "parent-pool")
		o.temporal("workflow", "signal", "--name", "done", "--workflow-id", "parent-proxy")
	})
	f.ExpectOutput("running again", func() { f.Signal(fleettest.TemporalProgram, syscall.SIGKILL) })
	o.eventually(func(c *assert.CollectT) {
		require.NotNil(c, o.describe(c, "proxy/default/bounded").GetWorkflowExecutionInfo().GetCloseTime())
	})
	requireOnly(f, before)
}

func TestJob_NeedsNoKeyOfAnEncryptingFleet(t *testing.T) {
	t.Parallel()
	o, _ := startOnBareTemporal(t)
	o.writeKey()
	o.restartWith("codec: {keys: keys}\n")
	o.startJobWorker()
	spec := fleettest.ShopPool(1, fleettest.Port(t)).Spec
	job := o.start(client.StartWorkflowOptions{ID: "job", TaskQueue: jobQueue}, holdChild, "Pool", "shop", spec)
	o.eventually(func(c *assert.CollectT) {
		var pool v1.Pool
		require.True(c, o.GetJSON(fleettest.ShopPath, &pool))
		require.True(c, pool.Settled())
	})
	require.Len(t, o.Instances(), 1)

	o.temporal("workflow", "signal", "--name", "done", "--workflow-id", "job")
	require.NoError(t, job.Get(t.Context(), nil))
	require.Eventually(t, func() bool { return len(o.Instances()) == 0 }, cleanupTime, time.Second)
}
