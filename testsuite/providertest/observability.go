package providertest

import (
	"context"
	"slices"
	"sync"

	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/providers"
)

func observabilityRows() []Row {
	return []Row{
		{
			Name: "OperationSpansAreTheDecorators", Section: "9", run: operationSpansAreTheDecorators,
			Breaks: "each operation is traced twice, and dashboards double its duration",
		},
		{
			Name: "NoSpanWithoutACaller", Section: "9", run: noSpanWithoutACaller,
			Breaks: "background calls fill the trace store with root spans",
		},
		{
			Name: "EachCallHasItsLogger", Section: "9", run: eachCallHasItsLogger,
			Breaks: "log lines carry another call's trace ID, or none",
		},
		{
			Name: "ContextReachesTheBackend", Section: "9", Needs: "Lab.Backend", run: contextReachesTheBackend,
			Breaks: "backend calls outlive their caller and are missing from its trace",
		},
		{
			Name: "LeavesTheProcessAlone", Section: "9", Apart: true, run: leavesTheProcessAlone,
			Breaks: "requests are counted twice, or output bypasses the caller's logger",
		},
	}
}

// withSpan runs calls under a new parent span and returns that span and the captured telemetry.
func (f *fixture) withSpan(calls func(context.Context)) (sdktrace.ReadOnlySpan, *capture) {
	f.Helper()
	rec := new(capture)
	ctx, parent := startCallerSpan(providers.WithLogger(f.Context(), rec.logger()))
	calls(rec.attach(ctx))
	parent.End()
	read, ok := parent.(sdktrace.ReadOnlySpan)
	require.True(f, ok, "the SDK span must be a ReadOnlySpan")
	return read, rec
}

// operationSpans returns the span names reserved for the decorators.
func operationSpans() []string {
	return []string{
		"provider." + providers.OpCreate, "provider." + providers.OpGet,
		"provider." + providers.OpDelete, "provider." + providers.OpList,
	}
}

func operationSpansAreTheDecorators(f *fixture) {
	parent, rec := f.withSpan(func(ctx context.Context) { f.exercise(ctx, f.request(), ignoreResult) })
	spans := rec.started()
	if f.profile.ChildSpans != providers.SpansNone {
		require.NotEmpty(f, spans, "the profile promises child spans")
	}
	knownSpans := map[trace.SpanID]bool{parent.SpanContext().SpanID(): true}
	for _, span := range spans { // in start order, so parents come first
		require.NotContains(f, operationSpans(), span.Name(), "the span name is reserved for the decorators")
		require.True(f, knownSpans[span.Parent().SpanID()], "span %s must descend from the caller's span", span.Name())
		knownSpans[span.SpanContext().SpanID()] = true
	}
}

func noSpanWithoutACaller(f *fixture) {
	tracing()
	rec := new(capture)
	ctx := rec.attach(providers.WithLogger(f.Context(), rec.logger()))
	f.exercise(ctx, f.request(), ignoreResult)
	require.Empty(f, spanText(rec.started()), "spans were started without a parent")
}

// eachCallHasItsLogger gives each call its own logger, first sequentially and then concurrently.
func eachCallHasItsLogger(f *fixture) {
	first, second := new(capture), new(capture)
	req := f.request()
	id, err := f.p.Create(providers.WithLogger(f.Context(), first.logger()), req)
	require.NoError(f, err)
	before := first.output()
	for _, c := range f.calls(req, id) {
		f.requireNilOrTransient(c.run(providers.WithLogger(f.Context(), second.logger())))
	}
	require.Equal(f, before, first.output(), "a call wrote to an earlier call's logger")
	if f.profile.Logging != providers.LoggingNone {
		require.NotEmpty(f, before, "the profile promises a line for each operation")
		require.NotEmpty(f, second.output(), "the profile promises a line for each operation")
	}
	f.requireSeparateLoggers()
}

// requireNilOrTransient checks a call that may conflict with an operation still in progress.
func (f *fixture) requireNilOrTransient(err error) {
	f.Helper()
	if err != nil {
		require.ErrorIs(f, err, providers.ErrTransient)
	}
}

// requireSeparateLoggers checks that concurrent creates do not log to each other's loggers.
func (f *fixture) requireSeparateLoggers() {
	f.Helper()
	reqs := f.requests(concurrency)
	captures := make([]capture, len(reqs))
	errs := make([]error, len(reqs))
	var calls sync.WaitGroup
	for i, req := range reqs {
		calls.Go(func() { _, errs[i] = f.p.Create(providers.WithLogger(f.Context(), captures[i].logger()), req) })
	}
	calls.Wait()
	for i := range captures {
		require.NoError(f, errs[i])
		for j, other := range reqs {
			if i != j {
				require.NotContains(f, captures[i].output(), other.Name, "a call wrote to a concurrent call's logger")
			}
		}
	}
}

type callKey struct{}

// contextReachesTheBackend checks that backend calls inherit the caller's values and
// cancellation.
func contextReachesTheBackend(f *fixture) {
	var mu sync.Mutex
	var arrived []context.Context
	f.suite.Lab.Backend(f.hostT, f.p, func(ctx context.Context) {
		mu.Lock()
		defer mu.Unlock()
		arrived = append(arrived, ctx)
	})
	req := f.request()
	ctx, cancel := context.WithCancel(context.WithValue(f.Context(), callKey{}, req.UID))
	defer cancel()
	id, err := f.p.Create(ctx, req)
	require.NoError(f, err)
	for _, c := range f.calls(req, id) {
		f.requireNilOrTransient(c.run(ctx))
	}
	mu.Lock()
	seen := slices.Clone(arrived)
	mu.Unlock()
	require.NotEmpty(f, seen, "Suite.Lab.Backend must report the contexts of backend calls")
	cancel()
	for _, backendCtx := range seen {
		require.Equal(f, req.UID, backendCtx.Value(callKey{}), "a backend call did not inherit the caller's context")
		require.Error(f, backendCtx.Err(), "a backend call was not cancelled with its caller")
	}
}

// leavesTheProcessAlone runs in a subprocess, so any output, global metric or stray span comes
// from the provider or its libraries.
func leavesTheProcessAlone(f *fixture) {
	tracing()
	before := f.gatherMetrics()
	rec := new(capture)
	f.exercise(rec.attach(providers.WithLogger(f.Context(), rec.logger())), f.request(), ignoreResult)
	require.Empty(f, spanText(unownedSpans.started()), "spans were started without the call's context")
	require.Equal(f, before, f.gatherMetrics(), "only the decorators may record metrics")
}
