package realserver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/egressfleet/egressfleet/testsuite/replay"
	"github.com/egressfleet/egressfleet/workflows"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// recorder is a worker interceptor that collects the runs of a test, for `make replay-record`.
type recorder struct {
	interceptor.WorkerInterceptorBase
	mu   sync.Mutex
	runs map[workflow.Execution]bool
}

func (r *recorder) InterceptWorkflow(
	ctx workflow.Context, next interceptor.WorkflowInboundInterceptor,
) interceptor.WorkflowInboundInterceptor {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.runs[workflow.GetInfo(ctx).WorkflowExecution] = true
	return next
}

// recorders returns the interceptors that save the test's histories when it ends: none without -record.
func (fx *fixture) recorders() []interceptor.WorkerInterceptor {
	if *recordDir == "" {
		return nil
	}
	r := &recorder{runs: map[workflow.Execution]bool{}}
	temporal := fx.temporal
	fx.t.Cleanup(func() {
		if !fx.t.Failed() && !fx.unrecordable {
			r.save(fx.t, temporal)
		}
	})
	return []interceptor.WorkerInterceptor{r}
}

func (r *recorder) save(t *testing.T, c client.Client) {
	t.Helper()
	r.mu.Lock()
	runs := slices.Collect(maps.Keys(r.runs))
	r.mu.Unlock()
	for _, run := range runs {
		writeHistory(t, fetchHistory(t, c, run))
	}
}

// writeHistory saves h as <package>/<test>.v<version>.<random>.json, which is what tools/replayreach expects.
func writeHistory(t *testing.T, h *history.History) {
	t.Helper()
	raw, err := protojson.Marshal(h)
	require.NoError(t, err)
	raw, err = replay.Format(raw)
	require.NoError(t, err)

	packages := packageList{byType: map[string]string{}}
	workflows.Register(packages, proxy.DefaultTiming())
	dir := filepath.Join(*recordDir, packages.byType[workflowTypeOf(h)])
	require.NoError(t, os.MkdirAll(dir, 0o750))

	f, err := os.CreateTemp(dir, fmt.Sprintf("%s.v%d.*.json", fileNameOf(t), versionOf(t, h)))
	require.NoError(t, err)
	_, err = f.WriteString(withoutHostName(t, string(raw)))
	require.NoError(t, errors.Join(err, f.Close()))
}

// withoutHostName removes this machine's name from the identities of workers and clients, and from sticky task queues.
func withoutHostName(t *testing.T, text string) string {
	t.Helper()
	host, err := os.Hostname()
	require.NoError(t, err)
	identity := regexp.MustCompile(`"identity":"[^"]*"`)
	text = identity.ReplaceAllString(text, `"identity":"worker@host"`)
	return strings.ReplaceAll(text, `"`+host+":", `"host:`)
}

// fileNameOf returns "proxy-boots-slowly" for TestProxy_BootsSlowly.
func fileNameOf(t *testing.T) string {
	name := strings.TrimPrefix(t.Name(), "Test")
	name = regexp.MustCompile(`[A-Z][a-z]+`).ReplaceAllString(name, " $0 ")
	words := regexp.MustCompile(`[A-Za-z0-9]+`).FindAllString(name, -1)
	return strings.ToLower(strings.Join(words, "-"))
}

// packageList is a registry that only notes which package implements each workflow type.
type packageList struct {
	worker.WorkflowRegistry
	byType map[string]string
}

func (l packageList) RegisterWorkflowWithOptions(run any, o workflow.RegisterOptions) {
	function := runtime.FuncForPC(reflect.ValueOf(run).Pointer()).Name()
	l.byType[o.Name], _, _ = strings.Cut(path.Base(function), ".")
}

func workflowTypeOf(h *history.History) string {
	return h.Events[0].GetWorkflowExecutionStartedEventAttributes().GetWorkflowType().GetName()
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
