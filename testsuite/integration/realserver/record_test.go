package realserver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/workflow"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/replay"
)

// recording selects the histories that `make replay-record` saves from one test. They
// are written to workflows/<folder>/testdata/replay/<name>.v<version>.<run>.json.
type recording struct{ workflowType, folder, name string }

var recordings = map[string]recording{
	"TestProxy_Lifecycle":                             {"Proxy", "proxy", "create-run-delete"},
	"TestProxy_SpecChangeReplacesInstance":            {"Proxy", "proxy", "replace-on-spec-change"},
	"TestProxy_RetryUnblocks":                         {"Proxy", "proxy", "latch-and-release"},
	"TestProxy_RecoversFromQuotaError":                {"Proxy", "proxy", "quota"},
	"TestProxy_RecreatesLostInstance":                 {"Proxy", "proxy", "lost-instance"},
	"TestProxy_ContinueAsNewKeepsUID":                 {"Proxy", "proxy", "continue-as-new"},
	"TestProxy_OutageWritesNoHistory":                 {"Proxy", "proxy", "outage"},
	"TestDelete_DuringHungCreateLeavesNothing":        {"Proxy", "proxy", "delete-during-create"},
	"TestDeadline_InterruptsWatch":                    {"Proxy", "proxy", "deadline"},
	"TestProxy_HoldExpiresAndCleanupIsSkipped":        {"Proxy", "proxy", "hold-and-leave"},
	"TestAdopt_StartsWithGetInstance":                 {"Proxy", "proxy", "adopted"},
	"TestDrift_ChangedSecretReplacesInstance":         {"Proxy", "proxy", "secret-change"},
	"TestFirstProbe_ListsInstanceWithoutAHealthRound": {"Proxy", "proxy", "first-probe"},
	"TestHealth_SignalsOnlyChanges":                   {"Proxy", "proxy", "health-verdicts"},

	"TestDrain_DeleteWaitsForTimeout":                  {"Proxy", "proxy", "drained-delete"},
	"TestDrain_ReplaceWaitsForTimeout":                 {"Proxy", "proxy", "drained-replace"},
	"TestDrain_SurvivesRestartUntilForced":             {"Proxy", "proxy", "forced-drain"},
	"TestAuthRef_UpgradesOlderRunAndStaysOutOfHistory": {"Proxy", "proxy", "auth-ref"},

	"TestTLS_UpgradesOlderRunAndKeepsAKeyOutOfHistory": {"Proxy", "proxy", "tls"},
	"TestPool_MovesToTLSAndReplacesItsCertificate":     {"Pool", "pool", "tls"},

	"TestProxy_LeavesDiscoveryWhileItsProviderHangs": {"Proxy", "proxy", "verdict-during-call"},
	"TestProxy_IsDeletedWhileItsProviderIsUnlisted":  {"Proxy", "proxy", "unlisted-provider"},

	"TestAdmission_FailsProxyStart": {"Proxy", "proxy", "refused-start"},
	"TestAdmission_FailsPoolStart":  {"Pool", "pool", "refused-start"},

	"TestMember_WaitsForItsPortAndRetires":               {"Proxy", "proxy", "member"},
	"TestPool_Lifecycle":                                 {"Pool", "pool", "lifecycle"},
	"TestPool_BrokenTemplateCostsNoReadyMember":          {"Pool", "pool", "broken-template"},
	"TestPool_FailsOverToAnotherProvider":                {"Pool", "pool", "failover"},
	"TestPool_TakesBackAdoptedMembers":                   {"Pool", "pool", "take-back"},
	"TestPool_RollsOutChangedSecret":                     {"Pool", "pool", "secret-change"},
	"TestPool_WakesOnUseAndEndsOnCancel":                 {"Pool", "pool", "wake-and-cancel"},
	"TestPool_WorksWithoutVisibility":                    {"Pool", "pool", "without-visibility"},
	"TestPool_ReplacesBannedMembersUntilTheSiteRefuses":  {"Pool", "pool", "max-bans"},
	"TestPool_LabelEditLeavesAChangedSecretToTheRollout": {"Proxy", "proxy", "member-edit"},
	"TestPool_FeedbackHoldsStayWithinTheBudget":          {"Feedback", "feedback", "pool-holds"},
	"TestPool_MassBansReplaceEachMemberOnce":             {"Feedback", "feedback", "pool-members"},

	"TestFeedback_LiftReachesOtherProcessesAndStopsCounting": {"Feedback", "feedback", "lift"},

	"TestUsage_NeedsNoWorkerAndSurvivesContinueAsNew": {"Usage", "usagelog", "continue-as-new"},

	"TestFeedback_MassReportsStopAtFloor":    {"Feedback", "feedback", "wave"},
	"TestAdopt_RecoversFromLostDatabase":     {"Adoption", "adoption", "lost-database"},
	"TestAdopt_ContinuesAfterProviderError":  {"Adoption", "adoption", "provider-error"},
	"TestDrift_TriggersRecheck":              {"DriftSweep", "drift", "sweep"},
	"TestGC_RunsOnSchedule":                  {"OrphanGC", "gc", "scheduled"},
	"TestGC_RefusedRunFailsWithFindings":     {"OrphanGC", "gc", "refused"},
	"TestGC_ContinuesAfterProviderError":     {"OrphanGC", "gc", "provider-error"},
	"TestHealth_ReplacesUnhealthyProxy":      {"HealthRound", "health", "replace-unhealthy"},
	"TestRequestProbe_UnlistsFailingProxy":   {"HealthProbe", "health", "probe-on-request"},
	"TestOpenProxy_FailsWithoutSecondProber": {"OpenProxyCheck", "openproxy", "prober-outage"},
	"TestGC_IgnoresOtherInstallation":        {"Installation", "installation", "running"},
	"TestProviderCheck_ReportsEveryProvider": {"ProviderCheck", "providercheck", "check"},
}

// recorder is a worker interceptor that collects the runs of one workflow type.
type recorder struct {
	interceptor.WorkerInterceptorBase
	recording
	mu   sync.Mutex
	runs []workflow.Execution
}

func (r *recorder) InterceptWorkflow(
	ctx workflow.Context, next interceptor.WorkflowInboundInterceptor,
) interceptor.WorkflowInboundInterceptor {
	r.mu.Lock()
	defer r.mu.Unlock()
	if info := workflow.GetInfo(ctx); info.WorkflowType.Name == r.workflowType {
		r.runs = append(r.runs, info.WorkflowExecution)
	}
	return next
}

// recorders returns the interceptors that save the test's histories when it ends: none
// without -record.
func (fx *fixture) recorders() []interceptor.WorkerInterceptor {
	test, _, _ := strings.Cut(fx.t.Name(), "/")
	wanted, ok := recordings[test]
	if !*record || !ok {
		return nil
	}
	r, temporal := &recorder{recording: wanted}, fx.temporal
	fx.t.Cleanup(func() { r.save(fx.t, temporal) })
	return []interceptor.WorkerInterceptor{r}
}

// save writes one history for each distinct sequence of event types.
func (r *recorder) save(t *testing.T, c client.Client) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if t.Failed() {
		return
	}
	saved := map[string]bool{}
	for _, run := range r.runs {
		h := fetchHistory(t, c, run)
		var shape strings.Builder
		for _, ev := range h.Events {
			shape.WriteString(ev.EventType.String())
		}
		if !saved[shape.String()] {
			r.write(t, len(saved), h)
			saved[shape.String()] = true
		}
	}
}

// write never overwrites a history: it stands for workflows that may still be running.
func (r recording) write(t *testing.T, run int, h *history.History) {
	t.Helper()
	root, err := devserver.Root()
	require.NoError(t, err)
	raw, err := protojson.Marshal(h)
	require.NoError(t, err)
	raw, err = replay.Format(raw)
	require.NoError(t, err)
	// Remove the host name from the worker's identity and its sticky task queue.
	host, err := os.Hostname()
	require.NoError(t, err)
	text := strings.NewReplacer(
		fmt.Sprintf("%d@%s@", os.Getpid(), host), "worker@host", `"`+host+":", `"host:`,
	).Replace(string(raw))
	file := filepath.Join(root, "workflows", r.folder, "testdata", "replay",
		fmt.Sprintf("%s.v%d.%d.json", r.name, versionOf(t, h), run))
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o750))
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return
	}
	require.NoError(t, err)
	_, err = f.WriteString(text)
	require.NoError(t, errors.Join(err, f.Close()))
}

// fetchHistory also works in a cleanup, after the test's context is cancelled.
func fetchHistory(t *testing.T, c client.Client, run workflow.Execution) *history.History {
	t.Helper()
	h := &history.History{}
	ctx := context.WithoutCancel(t.Context())
	it := c.GetWorkflowHistory(ctx, run.ID, run.RunID, false, enums.HISTORY_EVENT_FILTER_TYPE_ALL_EVENT)
	for it.HasNext() {
		ev, err := it.Next()
		require.NoError(t, err)
		h.Events = append(h.Events, ev)
	}
	return h
}

// versionOf returns the version that a run is pinned to, or 0 if it has none.
func versionOf(t *testing.T, h *history.History) (version int) {
	t.Helper()
	for _, ev := range h.Events {
		if m := ev.GetMarkerRecordedEventAttributes(); m.GetMarkerName() == "Version" {
			require.NoError(t, converter.GetDefaultDataConverter().FromPayloads(m.Details["version"], &version))
			break
		}
	}
	return version
}
