package providertest_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/providers"
)

// counter lazily registers a metric with the default registry.
var counter = sync.OnceValue(func() prometheus.Counter {
	c := prometheus.NewCounter(prometheus.CounterOpts{Name: "lab_requests_total"})
	prometheus.MustRegister(c)
	return c
})

func observabilityMutants() map[string]mutant {
	onCreate := func(do func(context.Context)) func(*mutated) {
		return func(m *mutated) {
			m.beforeCreate(func(ctx context.Context, _ providers.CreateRequest) { do(ctx) })
		}
	}
	startsSpan := func(name string, opts ...trace.SpanStartOption) func(*mutated) {
		return onCreate(func(ctx context.Context) { childSpan(ctx, name, opts...).End() })
	}
	outcomes := withProfile(func(p *providers.Profile) { p.Logging = providers.LoggingOutcomeOnly })
	return map[string]mutant{
		"Create duplicates the operation span": {
			row: "OperationSpansAreTheDecorators", wantFailure: "reserved for the decorators",
			mutate: startsSpan("provider.create"),
		},
		"Create starts a new trace": {
			row: "OperationSpansAreTheDecorators", wantFailure: "must descend from the caller's span",
			mutate: startsSpan("lab.Insert", trace.WithNewRoot()),
		},
		"promised child spans are missing": {
			row: "OperationSpansAreTheDecorators", wantFailure: "the profile promises child spans", mutate: promisesSpans,
			alsoFails: []string{"SecretsStayOutOfSpans", "BackendCallsAreChildSpans"},
		},
		"span starts without a parent": {
			row: "NoSpanWithoutACaller", wantFailure: "lab.Refresh",
			mutate: onCreate(func(ctx context.Context) {
				if !trace.SpanContextFromContext(ctx).IsValid() {
					_, span := otel.Tracer("lab").Start(ctx, "lab.Refresh")
					span.End()
				}
			}),
		},
		"first logger is cached": {
			row: "EachCallHasItsLogger", wantFailure: "an earlier call's logger",
			mutate: func(m *mutated) {
				var cached atomic.Pointer[slog.Logger]
				m.beforeCreate(func(ctx context.Context, req providers.CreateRequest) {
					cached.CompareAndSwap(nil, providers.Logger(ctx))
					cached.Load().Info("create", slog.String("name", req.Name))
				})
			},
		},
		"latest logger is shared": {
			row: "EachCallHasItsLogger", wantFailure: "a call wrote to a concurrent call's logger", opts: outcomes,
			mutate: func(m *mutated) {
				var cached atomic.Pointer[slog.Logger]
				barrier := newBarrier(5) // the row's first two creates are sequential
				m.beforeCreate(func(ctx context.Context, req providers.CreateRequest) {
					cached.Store(providers.Logger(ctx))
					barrier()
					cached.Load().Log(ctx, providers.LevelOutcome, "create", slog.String("name", req.Name))
				})
			},
		},
		"promised log lines are missing": {
			row: "EachCallHasItsLogger", wantFailure: "the profile promises a line",
			alsoFails: []string{"LogHasTheTiersOfTheProfile"},
			mutate: func(m *mutated) {
				m.profile = func() providers.Profile {
					p := m.Faults.Profile()
					p.Logging = providers.LoggingOutcomeOnly
					return p
				}
			},
		},
		"context is not propagated": {
			row: "ContextReachesTheBackend", wantFailure: "did not inherit the caller's context",
			alsoFails: []string{
				"CreateNeverSaysNotFound", "EndedContextReturnsAtOnce", "CancelledCallReturns",
				"SecretsSurviveAStall",
			},
			mutate: func(m *mutated) {
				m.create = func(_ context.Context, req providers.CreateRequest) (string, error) {
					return m.Faults.Create(context.Background(), req)
				}
			},
		},
		"cancellation is not propagated": {
			row: "ContextReachesTheBackend", wantFailure: "not cancelled with its caller",
			alsoFails: []string{"EndedContextReturnsAtOnce", "CancelledCallReturns", "SecretsSurviveAStall"},
			mutate: func(m *mutated) {
				m.remove = func(ctx context.Context, id string) error {
					return m.Faults.Delete(context.WithoutCancel(ctx), id)
				}
			},
		},
		"prints to stdout": {
			row: "LeavesTheProcessAlone", wantFailure: "writes to stdout",
			mutate: onCreate(func(context.Context) { fmt.Println("creating") }),
		},
		"prints to stderr": {
			row: "LeavesTheProcessAlone", wantFailure: "writes to stderr",
			mutate: onCreate(func(context.Context) { println("creating") }),
		},
		"logs to slog.Default": {
			row: "LeavesTheProcessAlone", wantFailure: "or to a default logger",
			mutate: onCreate(func(context.Context) { slog.Default().Debug("creating") }),
		},
		"logs through package log": {
			row: "LeavesTheProcessAlone", wantFailure: "or to a default logger",
			mutate: onCreate(func(context.Context) { log.Print("creating") }),
		},
		"requests are counted twice": {
			row: "LeavesTheProcessAlone", wantFailure: "lab_requests_total",
			mutate: onCreate(func(context.Context) { counter().Inc() }),
		},
		"span uses the background context": {
			row: "LeavesTheProcessAlone", wantFailure: "lab.Connect",
			mutate: onCreate(func(context.Context) {
				_, span := otel.Tracer("lab").Start(context.Background(), "lab.Connect")
				span.End()
			}),
		},
	}
}
