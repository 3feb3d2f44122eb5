package decorators_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/decorators"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// fixture is a decorated fake provider with its recorded spans and metrics.
type fixture struct {
	providers.Provider
	faults  *fake.Faults
	spans   *tracetest.SpanRecorder
	metrics *prometheus.Registry
}

func newFixture() fixture {
	f := fixture{
		faults: fake.WithFaults(fake.New("lab")), spans: tracetest.NewSpanRecorder(), metrics: prometheus.NewRegistry(),
	}
	f.Provider = decorators.Stack(f.faults, "lab", tracer(f.spans), decorators.NewMetrics(f.metrics))
	return f
}

func tracer(spans *tracetest.SpanRecorder) trace.Tracer {
	return sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("test")
}

// call performs op on the instance "a".
func (f fixture) call(ctx context.Context, op string) error {
	var err error
	switch op {
	case providers.OpCreate:
		_, err = f.Create(ctx, providers.CreateRequest{Name: "a", UID: "u", Port: 3128})
	case providers.OpGet:
		_, err = f.Get(ctx, fake.ID("a"))
	case providers.OpDelete:
		err = f.Delete(ctx, fake.ID("a"))
	case providers.OpList:
		_, err = f.ListByTag(ctx)
	}
	return err
}

func ops() []string {
	return []string{providers.OpCreate, providers.OpGet, providers.OpList, providers.OpDelete}
}

func attributes(span sdktrace.ReadOnlySpan) map[attribute.Key]string {
	out := map[attribute.Key]string{}
	for _, a := range span.Attributes() {
		out[a.Key] = a.Value.AsString()
	}
	return out
}

func TestTracing_OneSpanPerCall(t *testing.T) {
	t.Parallel()
	f := newFixture()
	for _, op := range ops() {
		require.NoError(t, f.call(t.Context(), op))
	}
	spans := f.spans.Ended()
	require.Len(t, spans, len(ops()))
	for i, op := range ops() {
		id := fake.ID("a")
		if op == providers.OpList {
			id = ""
		}
		require.Equal(t, "provider."+op, spans[i].Name())
		require.Equal(t, trace.SpanKindClient, spans[i].SpanKind())
		require.Equal(t, codes.Unset, spans[i].Status().Code)
		require.Equal(t, map[attribute.Key]string{
			"provider.name": "lab", "provider.id": id, "provider.result": "ok",
		}, attributes(spans[i]))
	}
}

func TestStack_RecordsErrorClass(t *testing.T) {
	t.Parallel()
	for _, class := range providers.Classes() {
		for _, op := range ops() {
			t.Run(fmt.Sprintf("%s of %s", class, op), func(t *testing.T) {
				t.Parallel()
				f := newFixture()
				f.faults.Break(class)
				require.ErrorIs(t, f.call(t.Context(), op), class)
				span := f.spans.Ended()[0]
				require.Equal(t, string(class), attributes(span)["provider.result"])
				if class == providers.ErrNotFound {
					require.Equal(t, sdktrace.Status{}, span.Status(), "NotFound must not mark the span as failed")
				} else {
					require.Equal(t, codes.Error, span.Status().Code)
					require.Contains(t, span.Status().Description, string(class)+": injected")
				}
				require.InDelta(t, 1, count(t, f.metrics, op, string(class)), 0)
			})
		}
	}
}

func TestTracing_OmitsTextOfUnclassifiedErrors(t *testing.T) {
	t.Parallel()
	f := newFixture()
	f.faults.Before(providers.OpGet, func(context.Context) error { return errors.New("token=hunter2") })
	require.ErrorContains(t, f.call(t.Context(), providers.OpGet), "hunter2")
	require.Equal(t, sdktrace.Status{Code: codes.Error, Description: "Transient"}, f.spans.Ended()[0].Status())
}

func TestTracing_BackendSpansAreChildren(t *testing.T) {
	t.Parallel()
	f := newFixture()
	for _, op := range ops() {
		f.faults.Before(op, func(ctx context.Context) error {
			_, span := tracer(f.spans).Start(ctx, "backend")
			span.End()
			return nil
		})
		require.NoError(t, f.call(t.Context(), op))
		ended := f.spans.Ended()
		backend, operation := ended[len(ended)-2], ended[len(ended)-1]
		require.Equal(t, operation.SpanContext().SpanID(), backend.Parent().SpanID(), op)
	}
}

func TestTracing_AddsTraceIDsToLogger(t *testing.T) {
	t.Parallel()
	f := newFixture()
	var logs bytes.Buffer
	f.faults.Before(providers.OpGet, func(ctx context.Context) error {
		providers.Logger(ctx).InfoContext(ctx, "called")
		return nil
	})
	ctx := providers.WithLogger(t.Context(), slog.New(slog.NewTextHandler(&logs, nil)))
	require.NoError(t, f.call(ctx, providers.OpCreate))
	require.NoError(t, f.call(ctx, providers.OpGet))
	sc := f.spans.Ended()[1].SpanContext()
	require.Contains(t, logs.String(), "msg=called traceID="+sc.TraceID().String()+" spanID="+sc.SpanID().String())
}

func TestTracing_DisabledKeepsLogger(t *testing.T) {
	t.Parallel()
	faults := fake.WithFaults(fake.New("lab"))
	logger := slog.New(slog.DiscardHandler)
	faults.Before(providers.OpList, func(ctx context.Context) error {
		require.Same(t, logger, providers.Logger(ctx))
		return nil
	})
	p := decorators.WithTracing(faults, "lab", noop.NewTracerProvider().Tracer("test"))
	_, err := p.ListByTag(providers.WithLogger(t.Context(), logger))
	require.NoError(t, err)
}

func TestStack_NeverRecordsCloudInit(t *testing.T) {
	t.Parallel()
	const sentinel = "s3ntinel"
	f := newFixture()
	req := providers.CreateRequest{Name: "a", UID: "u", CloudInit: []byte("#cloud-config\n# " + sentinel)}
	_, err := f.Create(t.Context(), req)
	require.NoError(t, err)
	f.faults.Break(providers.ErrPermanent)
	_, err = f.Create(t.Context(), req)
	require.Error(t, err)
	for _, span := range tracetest.SpanStubsFromReadOnlySpans(f.spans.Ended()) {
		require.NotContains(t, fmt.Sprintf("%+v", span), sentinel)
	}
	families, err := f.metrics.Gather()
	require.NoError(t, err)
	require.NotEmpty(t, families)
	require.NotContains(t, fmt.Sprint(families), sentinel)
}

func TestMetrics_CountCallsByClass(t *testing.T) {
	t.Parallel()
	f := newFixture()
	for _, op := range ops() {
		require.NoError(t, f.call(t.Context(), op))
	}
	require.ErrorIs(t, f.call(t.Context(), providers.OpGet), providers.ErrNotFound)
	require.NoError(t, testutil.GatherAndCompare(f.metrics, strings.NewReader(`
# HELP egressfleet_provider_requests_total Provider calls by operation and error class (ok on success).
# TYPE egressfleet_provider_requests_total counter
egressfleet_provider_requests_total{class="NotFound",op="get",provider="lab"} 1
egressfleet_provider_requests_total{class="ok",op="create",provider="lab"} 1
egressfleet_provider_requests_total{class="ok",op="delete",provider="lab"} 1
egressfleet_provider_requests_total{class="ok",op="get",provider="lab"} 1
egressfleet_provider_requests_total{class="ok",op="list",provider="lab"} 1
`), "egressfleet_provider_requests_total"))
	timed, err := testutil.GatherAndCount(f.metrics, "egressfleet_provider_request_duration_seconds")
	require.NoError(t, err)
	require.Equal(t, len(ops()), timed)
}

func count(t *testing.T, metrics *prometheus.Registry, op, class string) float64 {
	t.Helper()
	families, err := metrics.Gather()
	require.NoError(t, err)
	for _, family := range families {
		for _, m := range family.GetMetric() {
			labels := map[string]string{}
			for _, l := range m.GetLabel() {
				labels[l.GetName()] = l.GetValue()
			}
			if m.GetCounter() != nil && labels["op"] == op && labels["class"] == class && labels["provider"] == "lab" {
				return m.GetCounter().GetValue()
			}
		}
	}
	return 0
}

func TestStack_PreservesOptionalInterfaces(t *testing.T) {
	t.Parallel()
	f := newFixture()
	checker, ok := providers.As[providers.Checker](f.Provider)
	require.True(t, ok)
	require.Len(t, checker.Check(t.Context()), 2)
	require.Empty(t, f.spans.Ended(), "Check is not traced")
	_, ok = providers.As[providers.Profiler](f.Provider)
	require.True(t, ok)
	inner, ok := providers.As[*fake.Provider](f.Provider)
	require.True(t, ok)
	require.Equal(t, f.faults.Provider, inner)
}

func TestStack_RecordsInventoryAsList(t *testing.T) {
	t.Parallel()
	f := newFixture()
	inventory, ok := providers.As[providers.Inventorier](f.Provider)
	require.True(t, ok)
	_, err := inventory.Inventory(t.Context())
	require.NoError(t, err)
	require.Len(t, f.spans.Ended(), 1)
	require.Equal(t, "provider.list", f.spans.Ended()[0].Name())
	require.InDelta(t, 1, count(t, f.metrics, providers.OpList, "ok"), 0)
}

// plainProvider hides all optional interfaces.
type plainProvider struct{ providers.Provider }

func TestStack_DoesNotAddInventorier(t *testing.T) {
	t.Parallel()
	f := newFixture()
	p := decorators.Stack(plainProvider{f.faults}, "lab", tracer(f.spans), decorators.NewMetrics(prometheus.NewRegistry()))
	_, ok := providers.As[providers.Inventorier](p)
	require.False(t, ok)
}
