package providertest

import (
	"context"
	"log/slog"
	"strings"
	"sync"

	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/egressfleet/egressfleet/providers"
)

// axesTraceRows covers the logging and child-spans axes.
func axesTraceRows() []Row {
	return []Row{
		{
			Name: "LogHasTheTiersOfTheProfile", Section: "4.17", run: logHasTheTiers,
			Breaks: "raising the log level to debug a create shows nothing, or too much",
		},
		{
			Name: "BackendCallsAreChildSpans", Section: "4.18", run: backendCallsAreChildSpans,
			Breaks: "the trace of a slow create does not show its backend calls",
		},
	}
}

// levelRecorder is a slog.Handler that records the level of each line.
type levelRecorder struct {
	slog.Handler
	mu   sync.Mutex
	seen []slog.Level
}

func (l *levelRecorder) Enabled(context.Context, slog.Level) bool { return true }
func (l *levelRecorder) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l *levelRecorder) WithGroup(string) slog.Handler            { return l }

func (l *levelRecorder) Handle(_ context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen = append(l.seen, r.Level)
	return nil
}

// take counts the recorded lines by tier and resets the recorder.
func (l *levelRecorder) take() (infoOrAbove, outcome, finer int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, level := range l.seen {
		switch {
		case level >= slog.LevelInfo:
			infoOrAbove++
		case level == providers.LevelOutcome:
			outcome++
		default:
			finer++
		}
	}
	l.seen = nil
	return infoOrAbove, outcome, finer
}

func logHasTheTiers(f *fixture) {
	handler := &levelRecorder{Handler: slog.DiscardHandler}
	ctx := providers.WithLogger(f.Context(), slog.New(handler))
	req, id := f.createNew()
	f.waitRunning(id, ignoreInstance)
	other := f.request()
	fresh := call{providers.OpCreate, func(ctx context.Context) error { _, err := f.p.Create(ctx, other); return err }}
	details := 0
	for _, c := range append([]call{fresh}, f.calls(req, id)...) {
		require.NoError(f, c.run(ctx))
		details += f.requireLogLevels(c.op, handler)
	}
	f.waitGone(id, ignoreInstance)
	if f.profile.Logging == providers.LoggingTiered {
		require.NotZero(f, details, "the profile promises lines below the outcome level")
	} else {
		require.Zero(f, details, "the profile promises outcome lines only")
	}
}

// requireLogLevels checks the lines of one call and returns how many are below the outcome
// level.
func (f *fixture) requireLogLevels(op string, handler *levelRecorder) (details int) {
	f.Helper()
	infoOrAbove, outcome, finer := handler.take()
	require.Zero(f, infoOrAbove, "%s must not log at Info or above", op)
	if f.profile.Logging == providers.LoggingNone {
		require.Zero(f, outcome+finer, "%s logged although the profile declares no logging", op)
		return 0
	}
	require.NotZero(f, outcome, "%s must log its outcome to the context's logger", op)
	return finer
}

func backendCallsAreChildSpans(f *fixture) {
	req, id := f.createNew()
	f.waitRunning(id, ignoreInstance)
	for _, c := range f.calls(req, id) {
		spans := tracetest.NewSpanRecorder()
		tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("providertest")
		ctx, parent := tracer.Start(f.Context(), "provider."+c.op)
		require.NoError(f, c.run(ctx))
		children := spans.Ended()
		parent.End()
		require.Len(f, spans.Started(), len(children)+1, "%s must end every span it starts", c.op)
		if f.profile.ChildSpans == providers.SpansNone {
			require.Empty(f, children, "%s created spans although the profile declares none", c.op)
			continue
		}
		require.NotEmpty(f, children, "%s must create a span for each backend call", c.op)
		f.requireChildSpans(children, parent.SpanContext().TraceID().String(), c.op)
	}
	f.waitGone(id, ignoreInstance)
}

// requireChildSpans checks that spans belong to the trace and do not duplicate the operation's
// span.
func (f *fixture) requireChildSpans(spans []sdktrace.ReadOnlySpan, traceID, op string) {
	f.Helper()
	for _, span := range spans {
		require.Equal(f, traceID, span.SpanContext().TraceID().String(), "trace ID of span %s in %s", span.Name(), op)
		require.True(f, span.Parent().IsValid(), "span %s in %s must have a parent", span.Name(), op)
		require.False(f, strings.HasPrefix(span.Name(), "provider."), "%s is reserved for the decorators", span.Name())
	}
}
