//go:build tools

package runbooks_test

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	workflowpb "go.temporal.io/api/workflow/v1"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

const (
	upgradePage = "docs/runbooks/upgrade.md"
	// taskFailed is the Temporal SDK's log message for a failed workflow task.
	taskFailed = "Failed to process workflow task"
)

// Both workers are the same build. testsuite/replay and `make test-upgrade` cover compatibility
// between releases.
func TestUpgrade_RollsWorker(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	s.install()
	s.mustRun("OLD=$!; export EGRESSFLEET_CODEC_KEYS=$PWD/keys") // as step 1 asks
	s.createProxies("a", "b")
	before := s.snapshot()
	s.replayHistories(len(before))
	s.startSecondWorker()
	s.mustRun("kill $OLD; wait $OLD") // must exit with status 0
	s.checkUnchanged(before)
	s.renew(before["a"])
	s.verifyUpgrade(before)
	s.terminateStuckWorkflow()
	s.uninstall()
}

func (s *session) createProxies(names ...string) {
	s.T.Helper()
	for _, name := range names {
		s.mustRun(fmt.Sprintf("echo '{\"metadata\": {\"namespace\": \"default\", \"name\": %q}, \"spec\": "+
			"{\"provider\": \"local\", \"port\": %s}}' > proxy.json; bin/egressfleet apply -f proxy.json", name, s.port("3140")))
	}
}

// snapshot repeats step 1 until both proxies are running, and returns them by name.
func (s *session) snapshot() (proxies map[string]v1.Proxy) {
	s.T.Helper()
	fleettest.Eventually(s.T, func() bool {
		out, ok := s.tryRun(s.block(upgradePage, "> before.json"))
		proxies = s.readProxies("before.json")
		return ok && out == "Total: 2" && proxies["a"].Status.Phase == v1.PhaseRunning &&
			proxies["b"].Status.Phase == v1.PhaseRunning
	})
	return proxies
}

func (s *session) readProxies(file string) map[string]v1.Proxy {
	s.T.Helper()
	text, err := os.ReadFile(s.Path(file))
	require.NoError(s.T, err)
	var list struct{ Items []v1.Proxy }
	require.NoError(s.T, json.Unmarshal(text, &list), "%s", text)
	proxies := map[string]v1.Proxy{}
	for _, p := range list.Items {
		proxies[p.Metadata.Name] = p
	}
	return proxies
}

// replayHistories runs the runbook's replay with the workers' settings, whose keys it needs.
func (s *session) replayHistories(proxies int) {
	s.T.Helper()
	out := s.mustRun(s.block(upgradePage, "egressfleet-worker replay --config"))
	require.Regexp(s.T, fmt.Sprintf(`every open workflow replays: .*\b%d Proxy\b`, proxies), out)
}

var poller = regexp.MustCompile(`(?m)^ *UNVERSIONED +(workflow|activity) +([0-9]+@\S+)`)

// startSecondWorker starts a worker on new ports and runs step 2.
func (s *session) startSecondWorker() {
	s.T.Helper()
	for _, documented := range []string{"8081", "8444", "9465"} {
		delete(s.ports, documented)
	}
	s.mustRun(s.block(productionPage, "installation: production", "8081", "8444", "9465"))
	s.mustRun("echo 'codec: {keys: keys}' >> worker.yaml")
	s.mustRun("bin/egressfleet-worker --config worker.yaml &\nNEW=$!")
	s.ports["9464"] = s.port("9465") // the two runbooks use different metrics ports
	fleettest.Eventually(s.T, func() bool {
		out, ok := s.tryRun(s.block(upgradePage, "egressfleet-worker ready"))
		_, pollers, _ := strings.Cut(out, "Pollers:")
		counts := map[string]int{}
		for _, found := range poller.FindAllStringSubmatch(pollers, -1) {
			counts[found[1]]++
		}
		return ok && counts["workflow"] == 2 && counts["activity"] == 2
	})
}

// checkUnchanged runs step 4.
func (s *session) checkUnchanged(before map[string]v1.Proxy) {
	s.T.Helper()
	out := s.mustRun(s.block(upgradePage, "egressfleet get -A\n"))
	for name := range before {
		require.Regexp(s.T, `(?m)^default +`+name+` +local +Running `, out)
	}
	after := s.snapshot()
	for name, p := range before {
		require.Equal(s.T, p.Status.ProviderID, after[name].Status.ProviderID)
	}
}

// renew runs step 5 and checks that the new run keeps the instance.
func (s *session) renew(p v1.Proxy) {
	s.T.Helper()
	const id = "proxy/default/a"
	old := s.workflow(id)
	s.mustRun(s.block(upgradePage, "--name hint"))
	fleettest.Eventually(s.T, func() bool {
		run := s.workflow(id)
		return run.GetExecution().GetRunId() != old.GetExecution().GetRunId() &&
			run.GetFirstRunId() == old.GetFirstRunId() && run.GetStatus() == enums.WORKFLOW_EXECUTION_STATUS_RUNNING
	})
	require.Equal(s.T, p.Status.ProviderID, s.snapshot()["a"].Status.ProviderID)
	require.Len(s.T, s.instances(), 2)
}

// workflow describes the latest run of a workflow.
func (s *session) workflow(id string) *workflowpb.WorkflowExecutionInfo {
	s.T.Helper()
	described, err := s.temporal.DescribeWorkflow(s.T.Context(), id, "")
	require.NoError(s.T, err)
	return described.RawResponse.GetWorkflowExecutionInfo()
}

// verifyUpgrade checks the reported version and that no workflow task failed.
func (s *session) verifyUpgrade(before map[string]v1.Proxy) {
	s.T.Helper()
	version := s.mustRun("bin/egressfleet-worker version")
	out := s.mustRun(s.block(upgradePage, "egressfleet_build_info", "9464"))
	require.Regexp(s.T, `^egressfleet_build_info\{.*version="`+regexp.QuoteMeta(version)+`".*\} 1$`, out)
	require.NotContains(s.T, s.log.String(), taskFailed)
	require.Len(s.T, s.snapshot(), len(before))
}

// terminateStuckWorkflow uses an unknown workflow type, whose tasks fail like those of a history
// that cannot be replayed.
func (s *session) terminateStuckWorkflow() {
	s.T.Helper()
	const stuck = "proxy/default/stuck"
	s.mustRun("bin/temporal workflow start --type UnknownType --task-queue egressfleet --workflow-id " + stuck)
	check := s.block(upgradePage, "egressfleet_build_info", "9464")
	fleettest.Eventually(s.T, func() bool {
		out, ok := s.tryRun(check)
		return ok && strings.Contains(out, "\ntemporal_workflow_task_execution_failed")
	})
	require.Contains(s.T, s.log.String(), taskFailed)
	block := s.block(upgradePage, "workflow terminate")
	require.Contains(s.T, block, " proxy/default/a ")
	s.mustRun(strings.ReplaceAll(block, " proxy/default/a ", " "+stuck+" "))
	require.Equal(s.T, enums.WORKFLOW_EXECUTION_STATUS_TERMINATED, s.workflow(stuck).GetStatus())
}
