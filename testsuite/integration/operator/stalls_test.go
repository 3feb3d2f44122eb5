//go:build tools

package operator

import (
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/testsuite/harness/cloudfleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// startOnBareTemporal starts a worker on a Temporal that keeps its data in memory. restart empties it.
func startOnBareTemporal(t *testing.T) (o *operator, restart func()) {
	t.Helper()
	f := fleettest.NewLocalWithoutTemporal(t)
	program := fleettest.Programs() + "/temporal"
	port := strconv.Itoa(fleettest.Port(t))
	launch := func() *fleettest.Process {
		cmd := exec.CommandContext(t.Context(), program, "server", "start-dev", "--headless", "--ip", "127.0.0.1",
			"--port", port)
		cmd.Env = append(os.Environ(), "TEMPORAL_VERSION_CHECK_DISABLED=1")
		return fleettest.Start(t, cmd)
	}
	server := launch()
	o = newOperator(f, program, "127.0.0.1:"+port)
	f.Setenv("TEMPORAL_ADDRESS", o.address)
	f.Setenv("EGRESSFLEET_API_PORT", f.APIPort)
	f.StartWorker()
	return o, func() {
		server.Kill()
		server = launch()
	}
}

func (o *operator) createLocal(name string) {
	o.T.Helper()
	spec := v1.ProxySpec{Provider: "local", Port: fleettest.Port(o.T)}
	o.eventually(func(c *assert.CollectT) {
		_, err := o.client.ExecuteWorkflow(o.T.Context(), client.StartWorkflowOptions{
			ID: proxy.WorkflowID("default", name), TaskQueue: proxy.TaskQueue,
		}, proxy.WorkflowType, proxy.Input{Spec: spec})
		require.NoError(c, err)
	})
}

func (o *operator) writeKey() {
	require.NoError(o.T, os.Mkdir(o.Path("keys"), 0o700))
	o.Write("keys/first", base64.StdEncoding.EncodeToString(make([]byte, 32)))
}

func (o *operator) restartWith(settings string) {
	o.Worker.Interrupt()
	o.WriteConfig("e2e", settings)
	o.StartWorker()
}

// waitFound waits until a search by every keyword of a running proxy finds n of them.
func (o *operator) waitFound(n int) {
	o.T.Helper()
	const query = "ExecutionStatus = 'Running' AND ProxyPhase = 'Running' AND ProxyProvider = 'local' AND " +
		"ProxyReason = 'Created'"
	o.eventually(func(c *assert.CollectT) {
		count, err := o.client.CountWorkflow(o.T.Context(), &workflowservice.CountWorkflowExecutionsRequest{Query: query})
		require.NoError(c, err)
		require.EqualValues(c, n, count.GetCount())
	})
}

func TestStall_EndsByItselfAfterTemporalComesBackEmpty(t *testing.T) {
	t.Parallel()
	o, restart := startOnBareTemporal(t)
	o.createLocal("before")
	o.waitFound(1)
	restart()
	o.createLocal("after")
	o.waitFound(1)
	o.WaitRunning("after")
	require.True(t, o.Worker.Running())
}

func TestStall_EndsByItselfAfterSearchAttributesAreRemoved(t *testing.T) {
	t.Parallel()
	o, _ := startOnBareTemporal(t)
	o.createLocal("before")
	o.waitFound(1)

	// Another application takes the first column that has become free.
	remove := func(theirs string) {
		o.temporal("operator", "search-attribute", "remove", "--yes",
			"--name", "ProxyPhase", "--name", "ProxyProvider", "--name", "ProxyReason")
		o.temporal("operator", "search-attribute", "create", "--name", theirs, "--type", "Keyword")
	}
	o.Worker.Signal(syscall.SIGSTOP)
	remove("Customer")
	o.Worker.Signal(syscall.SIGCONT)
	o.createLocal("after")
	o.waitFound(2)
	o.WaitProblems()

	o.Worker.Interrupt()
	remove("Invoice")
	o.StartWorker()
	o.waitFound(2)
}

func TestStall_OfATaskIsAProblemUntilItEnds(t *testing.T) {
	t.Parallel()
	o, _ := startOnBareTemporal(t)
	o.createLocal("a")
	o.WaitRunning("a")

	// A client encrypts an input with a key that the worker lacks.
	o.writeKey()
	keys, err := codec.Open(codec.Options{Dir: o.Path("keys")})
	require.NoError(t, err)
	options := client.Options{HostPort: o.address, Logger: devserver.Quiet()}
	keys.Secure(&options)
	encrypting, err := client.Dial(options)
	require.NoError(t, err)
	t.Cleanup(encrypting.Close)
	_, err = encrypting.ExecuteWorkflow(t.Context(), client.StartWorkflowOptions{
		ID: "pool/default/shop", TaskQueue: proxy.TaskQueue,
	}, "Pool", map[string]any{"spec": fleettest.ShopPool(1, fleettest.Port(t)).Spec})
	require.NoError(t, err)
	o.WaitProblem(v1.ProblemWorkflowFailing, `The workflow pool/default/shop is stuck`)

	o.restartWith("codec: {keys: keys}\n")
	o.WaitListed(2)
	o.WaitProblems()

	// Without its settings, the CLI finds neither the API nor the key.
	o.Setenv("EGRESSFLEET_API_PORT", fleettest.Port(t))
	out := o.CLIFails("status")
	require.Contains(t, out, "This command cannot decrypt")
	require.NotContains(t, out, "Temporal does not answer")
	o.Vars = slices.DeleteFunc(o.Vars, func(v string) bool { return strings.HasPrefix(v, "EGRESSFLEET_API_PORT=") })
	require.Contains(t, o.CLI("status", "--config", "worker.yaml"), "All is well")
	require.Contains(t, o.CLI("--config", "worker.yaml", "get", "pools"), "shop")
	o.Write("other.yaml", strings.Replace(o.Read("worker.yaml"), "e2e", "other", 1))
	require.Contains(t, o.CLIFails("delete", "a", "--config", "other.yaml"), "belongs to the installation other")
	out = o.CLIFails("status", "--config", "other.yaml", "--api", "127.0.0.1:1")
	require.Contains(t, out, "belongs to the installation other")
	require.NotContains(t, out, "Temporal does not answer")

	o.Worker.Interrupt()
	o.WriteConfig("e2e", "roles: [api]\n")
	o.LaunchWorker("worker.yaml")
	o.Setenv("EGRESSFLEET_API_PORT", o.APIPort)
	o.WaitFirstProblem(v1.ProblemKeyMissing, `The worker cannot decrypt`)
}

func TestStall_DoesNotFollowANameThatIsNotASCII(t *testing.T) {
	t.Parallel()
	o, _ := startOnBareTemporal(t)
	const id = "proxy/default/zürich"
	options := client.Options{HostPort: o.address, Logger: devserver.Quiet()}
	c, err := config.Server{Options: options}.Dial(t.Context())
	require.NoError(t, err)
	t.Cleanup(c.Close)
	o.client = c
	o.createLocal("zürich")
	o.eventually(func(c *assert.CollectT) {
		require.Equal(c, enums.WORKFLOW_EXECUTION_STATUS_FAILED, o.describe(c, id).GetWorkflowExecutionInfo().GetStatus())
	})
	for _, command := range []string{"get", "describe", "explain", "timeline", "hold", "delete"} {
		require.Contains(t, o.CLIFails(command, "zürich"), v1.NameRule, command)
	}
}

func TestStall_OfItsOutputDoesNotStopUp(t *testing.T) {
	t.Parallel()
	f := cloudfleet.New(t)
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer reader.Close()
	defer writer.Close()
	require.NoError(t, writer.SetWriteDeadline(time.Now().Add(time.Second)))
	_, err = writer.Write(make([]byte, 16<<20))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded, "the pipe is full")

	var alerts output.Log
	webhook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(&alerts, r.Body)
	}))
	defer webhook.Close()
	f.Setenv("EGRESSFLEET_NOTIFY_URL", webhook.URL)
	f.Setenv("EGRESSFLEET_NOTIFY_AFTER", "10s")

	up := f.Command("egressfleet", "up")
	up.Stdout = writer
	require.NoError(t, up.Start())
	t.Cleanup(func() { _ = up.Process.Kill() })
	f.WaitOneSet(fleettest.StatusTimeout)
	f.Signal(fleettest.WorkerProgram, syscall.SIGKILL)
	f.WaitProblems(v1.ProblemProcessRestarted)
	f.RequireEveryMemberServes()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Contains(c, alerts.String(), "was restarted")
	}, fleettest.StatusTimeout, time.Second)

	require.NoError(t, up.Process.Signal(syscall.SIGTERM))
	require.NoError(t, up.Wait())
}

// By default, Temporal exits if its services take more than 15 seconds to start, as they can on a busy machine.
func TestStall_OfTemporalsStartOnlyDelaysIt(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), fleettest.Programs()+"/temporal", "fleet-server",
		"--port", strconv.Itoa(fleettest.Port(t)), "--db-filename", "temporal.db")
	cmd.Dir = t.TempDir()
	server := fleettest.Start(t, cmd)

	// The port for clients and those of the services are open before the services start, and connect to each other.
	const socketsDuringStart = 6
	require.Eventually(t, func() bool {
		return countSockets(server.PID()) >= socketsDuringStart
	}, fleettest.Timeout, time.Millisecond)
	server.Signal(syscall.SIGSTOP)
	time.Sleep(16 * time.Second) //nolint:forbidigo // the length of the stall is the input
	server.Signal(syscall.SIGCONT)

	server.WaitUntil(func() bool { return strings.Contains(server.Log.String(), "Temporal serves its owner") })
}

func countSockets(pid int) int {
	descriptors, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/fd/*")
	count := 0
	for _, descriptor := range descriptors {
		if target, _ := os.Readlink(descriptor); strings.HasPrefix(target, "socket:") {
			count++
		}
	}
	return count
}
