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
)

// recording selects the histories that `make replay-record` saves from one test. They
// are written to workflows/<folder>/testdata/replay/<name>.v<version>.<run>.json.
type recording struct{ workflowType, folder, name string }

var recordings = map[string]recording{
	"TestALifeFromCreateToDelete":                          {"Proxy", "proxy", "create-run-delete"},
	"TestAnotherSpecReplacesTheInstance":                   {"Proxy", "proxy", "replace-on-spec-change"},
	"TestALatchIsReleasedByRetry":                          {"Proxy", "proxy", "latch-and-release"},
	"TestQuotaRecoversUnaided":                             {"Proxy", "proxy", "quota"},
	"TestALostInstanceIsMadeAgain":                         {"Proxy", "proxy", "lost-instance"},
	"TestANewRunKeepsTheUIDAndCostsFewEvents":              {"Proxy", "proxy", "continue-as-new"},
	"TestAnOutageWritesNoHistoryWhileItLasts":              {"Proxy", "proxy", "outage"},
	"TestDeleteDuringACreateThatNeverAnswersLeavesNothing": {"Proxy", "proxy", "delete-during-create"},
	"TestADeadlineEndsTheWatch":                            {"Proxy", "proxy", "deadline"},
	"TestAHoldEndsByItselfAndSkippedCleanupIsTold":         {"Proxy", "proxy", "hold-and-leave"},
	"TestTheFirstActOfAnAdoptedProxyIsALook":               {"Proxy", "proxy", "adopted"},
	"TestAnotherContentOfASecretReplacesTheInstance":       {"Proxy", "proxy", "secret-change"},
	"TestFirstProbe_ListsInstanceWithoutAHealthRound":      {"Proxy", "proxy", "first-probe"},
	"TestAVerdictIsToldOnChangeOnly":                       {"Proxy", "proxy", "health-verdicts"},

	"TestAWaveOfReportsTakesDownNoMoreThanTheFloorAllows":     {"Feedback", "feedback", "wave"},
	"TestALostDatabaseIsBroughtBackFromTheMarks":              {"Adoption", "adoption", "lost-database"},
	"TestAProviderThatCannotBeListedIsNoObstacleToAnAdoption": {"Adoption", "adoption", "provider-error"},
	"TestDriftIsNoticedAndThenLookedAt":                       {"DriftSweep", "drift", "sweep"},
	"TestTheScheduleCollects":                                 {"OrphanGC", "gc", "scheduled"},
	"TestARefusedSweepFailsLoudlyWithItsFindings":             {"OrphanGC", "gc", "refused"},
	"TestAProviderThatIsNotThereDoesNotStallTheOthers":        {"OrphanGC", "gc", "provider-error"},
	"TestWhatStaysUnhealthyIsReplacedWhereItsSpecAsksForThat": {"HealthRound", "health", "replace-unhealthy"},
	"TestASecondProberThatIsAwayLeavesNoRunStuck":             {"OpenProxyCheck", "openproxy", "prober-outage"},
	"TestReport15TwoInstallationsOnOneBackend":                {"Installation", "installation", "running"},
	"TestProviderCheck_ReportsEveryProvider":                  {"ProviderCheck", "providercheck", "check"},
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
func (l *lab) recorders() []interceptor.WorkerInterceptor {
	test, _, _ := strings.Cut(l.t.Name(), "/")
	wanted, ok := recordings[test]
	if !*record || !ok {
		return nil
	}
	r, temporal := &recorder{recording: wanted}, l.temporal
	l.t.Cleanup(func() { r.save(l.t, temporal) })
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
	raw, err := protojson.MarshalOptions{Indent: " "}.Marshal(h)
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
