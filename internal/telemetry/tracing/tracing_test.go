package tracing_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/testsuite"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/internal/telemetry/tracing"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
)

func TestEnabled_FollowsEnvironment(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		env  map[string]string
		want bool
	}{
		"nothing is set":         {nil, false},
		"an endpoint":            {map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "http://a"}, true},
		"an endpoint for traces": {map[string]string{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "http://a"}, true},
		"an exporter":            {map[string]string{"OTEL_TRACES_EXPORTER": "console"}, true},
		"metrics endpoint only":  {map[string]string{"OTEL_EXPORTER_OTLP_METRICS_ENDPOINT": "http://a"}, false},
		"exporter none overrides endpoint": {
			map[string]string{"OTEL_TRACES_EXPORTER": "none", "OTEL_EXPORTER_OTLP_ENDPOINT": "http://a"}, false,
		},
		"SDK disabled in upper case": {
			map[string]string{"OTEL_SDK_DISABLED": "TRUE", "OTEL_TRACES_EXPORTER": "otlp"}, false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, tracing.Enabled(func(key string) string { return c.env[key] }))
		})
	}
}

func TestTraces_NilIsNoOp(t *testing.T) {
	t.Parallel()
	traces := tracing.Open(t.Context(), tracing.Options{Getenv: func(string) string { return "" }})
	require.Nil(t, traces)
	clientInterceptor, workerInterceptor, err := traces.Interceptors(tracing.TemporalOptions{})
	require.NoError(t, err)
	require.Nil(t, clientInterceptor)
	require.Nil(t, workerInterceptor)
	_, span := traces.Requests().Tracer("").Start(t.Context(), "a")
	require.False(t, span.SpanContext().IsValid())
	require.NoError(t, traces.Close(t.Context()))
}

func newRecorder(t *testing.T) (*tracing.Traces, *tracetest.SpanRecorder) {
	t.Helper()
	spans := tracetest.NewSpanRecorder()
	return tracing.New(t.Context(), "test", sdktrace.WithSpanProcessor(spans)), spans
}

func TestWork_StartsNoTrace(t *testing.T) {
	t.Parallel()
	traces, spans := newRecorder(t)
	ctx, none := traces.Work().Tracer("").Start(t.Context(), "a sweep")
	none.End()
	require.Equal(t, t.Context(), ctx)
	require.Empty(t, spans.Ended())
	ctx, request := traces.Requests().Tracer("").Start(t.Context(), "a request")
	_, call := traces.Work().Tracer("").Start(ctx, "a call")
	call.End()
	require.Equal(t, request.SpanContext().SpanID(), spans.Ended()[0].Parent().SpanID())
}

func getInstance() error {
	return temporal.NewNonRetryableApplicationError("secret words", "NotFound", nil)
}

func createInstance() error {
	return temporal.NewNonRetryableApplicationError("secret words", "Permanent", nil)
}
func watchInstance() error { return nil }
func lifecycle(ctx workflow.Context) error {
	ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{StartToCloseTimeout: 1e9})
	for _, name := range []string{"getInstance", "createInstance", "watchInstance"} {
		_ = workflow.ExecuteActivity(ctx, name).Get(ctx, nil)
	}
	_ = workflow.Sleep(ctx, 16*60*1e9)
	_ = workflow.ExecuteActivity(ctx, "getInstance").Get(ctx, nil)
	return nil
}

// runLifecycle runs the workflow, and returns its spans by name and the request's span ID.
func runLifecycle(t *testing.T, traced bool) (names map[string]sdktrace.ReadOnlySpan, request string) {
	t.Helper()
	traces, spans := newRecorder(t)
	ctx, root := traces.Requests().Tracer("").Start(t.Context(), "request")
	clientInterceptor, workerInterceptor, err := traces.Interceptors(tracing.TemporalOptions{
		Background: []string{"watchInstance"},
		Expected: func(err error) bool {
			app, ok := errors.AsType[*temporal.ApplicationError](err)
			return ok && app.Type() == "NotFound"
		},
	})
	require.NoError(t, err)
	env := workflowenv.New()
	env.SetWorkerOptions(workflowenv.Options(worker.Options{Interceptors: []interceptor.WorkerInterceptor{
		clientInterceptor.(interceptor.WorkerInterceptor), workerInterceptor,
	}}))
	if traced {
		header, err := tracing.Header(ctx)
		require.NoError(t, err)
		env.SetHeader(header)
	}
	env.RegisterWorkflow(lifecycle)
	env.RegisterActivity(getInstance)
	env.RegisterActivity(createInstance)
	env.RegisterActivity(watchInstance)
	env.ExecuteWorkflow(lifecycle)
	require.NoError(t, env.GetWorkflowError())
	names = map[string]sdktrace.ReadOnlySpan{}
	for _, span := range spans.Ended() {
		require.NotContains(t, names, span.Name(), "duplicate span")
		names[span.Name()] = span
	}
	return names, root.SpanContext().SpanID().String()
}

func TestInterceptors_AttachActivitiesToRequest(t *testing.T) {
	t.Parallel()
	spans, request := runLifecycle(t, true)
	for _, name := range []string{"RunWorkflow:lifecycle", "StartActivity:getInstance", "StartActivity:createInstance"} {
		require.Contains(t, spans, name)
		require.Equal(t, request, spans[name].Parent().SpanID().String(), name)
	}
	require.Equal(t, spans["StartActivity:getInstance"].SpanContext().SpanID(),
		spans["RunActivity:getInstance"].Parent().SpanID())
	require.Len(t, spans, 5, "background activities and those after parentTTL must not be traced")
}

func TestInterceptors_RedactErrorsAndIgnoreExpected(t *testing.T) {
	t.Parallel()
	spans, _ := runLifecycle(t, true)
	require.Equal(t, codes.Unset, spans["RunActivity:getInstance"].Status().Code)
	require.Equal(t, sdktrace.Status{Code: codes.Error}, spans["RunActivity:createInstance"].Status())
	require.Empty(t, spans["RunActivity:createInstance"].Events())
}

func logActivity(ctx context.Context) error {
	activity.GetLogger(ctx).Info("by the activity")
	return nil
}

func logWorkflow(ctx workflow.Context) error {
	workflow.GetLogger(ctx).Info("by the workflow")
	ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{StartToCloseTimeout: 1e9})
	return workflow.ExecuteActivity(ctx, "logActivity").Get(ctx, nil)
}

func TestInterceptors_AddTraceToLogs(t *testing.T) {
	t.Parallel()
	traces, spans := newRecorder(t)
	ctx, root := traces.Requests().Tracer("").Start(t.Context(), "request")
	clientInterceptor, workerInterceptor, err := traces.Interceptors(tracing.TemporalOptions{})
	require.NoError(t, err)
	var lines bytes.Buffer
	env := workflowenv.New(func(suite *testsuite.WorkflowTestSuite) {
		suite.SetLogger(log.NewStructuredLogger(slog.New(slog.NewTextHandler(&lines, nil))))
	})
	env.SetWorkerOptions(workflowenv.Options(worker.Options{Interceptors: []interceptor.WorkerInterceptor{
		clientInterceptor.(interceptor.WorkerInterceptor), workerInterceptor,
	}}))
	header, err := tracing.Header(ctx)
	require.NoError(t, err)
	env.SetHeader(header)
	env.RegisterWorkflow(logWorkflow)
	env.RegisterActivity(logActivity)
	env.ExecuteWorkflow(logWorkflow)
	require.NoError(t, env.GetWorkflowError())
	spanIDs := map[string]string{"by the workflow": root.SpanContext().SpanID().String()}
	for _, span := range spans.Ended() {
		if span.Name() == "RunActivity:logActivity" {
			spanIDs["by the activity"] = span.SpanContext().SpanID().String()
		}
	}
	for message, span := range spanIDs {
		require.Regexp(t, `msg="`+message+`".* traceID=`+root.SpanContext().TraceID().String()+" spanID="+span,
			lines.String())
	}
	require.Len(t, spanIDs, 2)
}

func TestInterceptors_SkipUntracedWorkflow(t *testing.T) {
	t.Parallel()
	spans, _ := runLifecycle(t, false)
	require.Empty(t, spans)
}
