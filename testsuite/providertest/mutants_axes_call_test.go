package providertest_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func axesCallMutants() map[string]mutant {
	mounted := withProfile(func(p *providers.Profile) { p.Credentials = providers.CredentialsMountedFiles })
	return map[string]mutant{
		"missing credential is Permanent": {
			row: "CredentialsAreReadAtTheCall", wantFailure: "create with no credential", opts: mounted,
			mutate: func(m *mutated) {
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					id, err := m.Faults.Create(ctx, req)
					if err != nil && strings.Contains(err.Error(), "no such file") {
						err = providers.Wrap(providers.ErrPermanent, providers.OpCreate, "lab", id, err)
					}
					return id, err
				}
			},
		},
		"malformed credential is Transient": {
			row: "CredentialsAreReadAtTheCall", wantFailure: "with an unreadable credential", opts: mounted,
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error {
					if strings.Contains(e.Error(), "holds no line") {
						e.Class = providers.ErrTransient
					}
					return e
				})
			},
		},
		"credential is read only once": {
			row: "CredentialsAreReadAtTheCall", wantFailure: "no such file", opts: mounted,
			mutate: func(m *mutated) {
				var mu sync.Mutex
				var first error
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					mu.Lock()
					defer mu.Unlock()
					id, err := m.Faults.Create(ctx, req)
					if err != nil && strings.Contains(err.Error(), "no such file") {
						first = err
					}
					if first != nil {
						return "", first
					}
					return id, err
				}
			},
		},
		"cancellation closes the shared connection": {
			row: "CancelledCallLeavesOthersAlone", wantFailure: "aborted by the cancelled call",
			mutate: func(m *mutated) {
				shared, closeConn := m.sharedConnection()
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					started := ctx.Err() == nil // a call cancelled beforehand never uses the connection
					found, err := shared(ctx, id)
					if started && ctx.Err() != nil {
						closeConn()
					}
					return found, err
				}
			},
		},
		"check timeout closes the shared connection": {
			row: "CheckCalledOffLeavesOthersAlone", wantFailure: "aborted by the cancelled call",
			mutate: func(m *mutated) {
				shared, closeConn := m.sharedConnection()
				m.get = shared
				m.check = func(ctx context.Context) []providers.TargetStatus {
					started := ctx.Err() == nil
					all := m.Faults.Check(ctx)
					if started && ctx.Err() != nil {
						closeConn()
					}
					return all
				}
			},
		},
		"no per-call timeout": {
			row: "StalledCallIsGivenUp", wantFailure: "waited for the backend longer",
			opts: append(withProfile(func(p *providers.Profile) { p.Timeouts = providers.TimeoutsPerCall }),
				fake.WithCallTimeout(time.Hour)),
			mutate: func(*mutated) {},
		},
	}
}

func refusalMutants() map[string]mutant {
	identity := withProfile(func(p *providers.Profile) { p.Credentials = providers.CredentialsWorkloadIdentity })
	return map[string]mutant{
		"the retry-after is dropped": {
			row: "ThrottlingCarriesRetryAfter", wantFailure: "retry-after of",
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error {
					if providers.RetryAfter(e) > 0 {
						e.Err = errors.Unwrap(e.Err)
					}
					return e
				})
			},
		},
		"forbidden Get returns NotFound": {
			row: "RefusedCredentialIsNeverNotFound", wantFailure: "get with a rejected credential", opts: identity,
			mutate: func(m *mutated) {
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					found, err := m.Faults.Get(ctx, id)
					if err != nil && strings.Contains(err.Error(), "E_DENIED") {
						err = notFound(id)
					}
					return found, err
				}
			},
		},
		"forbidden Delete succeeds": {
			row: "RefusedCredentialIsNeverNotFound", wantFailure: "delete with a rejected credential", opts: identity,
			mutate: func(m *mutated) {
				m.remove = func(ctx context.Context, id string) error {
					err := m.Faults.Delete(ctx, id)
					if err != nil && strings.Contains(err.Error(), "E_DENIED") {
						return nil
					}
					return err
				}
			},
		},
	}
}

// sharedConnection returns a Get function whose calls all fail once closeConn is called.
func (m *mutated) sharedConnection() (
	get func(context.Context, string) (*providers.Instance, error), closeConn func(),
) {
	shared, cancelAll := context.WithCancel(context.Background())
	get = func(ctx context.Context, id string) (*providers.Instance, error) {
		callCtx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(shared, cancel)()
		return m.Faults.Get(callCtx, id)
	}
	return get, func() {
		if shared.Err() == nil {
			cancelAll()
			runtimeYield()
		}
	}
}

func axesTraceMutants() map[string]mutant {
	tiered := withProfile(func(p *providers.Profile) { p.Logging = providers.LoggingTiered })
	spans := withProfile(func(p *providers.Profile) { p.ChildSpans = providers.SpansDecorator })
	return map[string]mutant{
		"context logger is ignored": {
			row: "LogHasTheTiersOfTheProfile", wantFailure: "must log its outcome", opts: tiered,
			mutate: func(m *mutated) {
				m.mapGetContext(func(ctx context.Context) context.Context {
					return providers.WithLogger(ctx, slog.New(slog.DiscardHandler))
				})
			},
		},
		"no detail logging": {
			row: "LogHasTheTiersOfTheProfile", wantFailure: "below the outcome level",
			opts: withProfile(func(p *providers.Profile) { p.Logging = providers.LoggingOutcomeOnly }),
			mutate: func(m *mutated) {
				m.profile = func() providers.Profile {
					p := m.Faults.Profile()
					p.Logging = providers.LoggingTiered
					return p
				}
			},
		},
		"Get logs at Info": {
			row: "LogHasTheTiersOfTheProfile", wantFailure: "must not log at Info", opts: tiered,
			mutate: func(m *mutated) {
				m.mapGetContext(func(ctx context.Context) context.Context {
					providers.Logger(ctx).InfoContext(ctx, "get")
					return ctx
				})
			},
		},
		"no child spans": {
			row: "BackendCallsAreChildSpans", wantFailure: "a span for each backend call",
			alsoFails: []string{"SecretsStayOutOfSpans", "OperationSpansAreTheDecorators"},
			mutate: func(m *mutated) {
				m.profile = func() providers.Profile {
					p := m.Faults.Profile()
					p.ChildSpans = providers.SpansTransport
					return p
				}
			},
		},
		"Get duplicates the operation span": {
			row: "BackendCallsAreChildSpans", wantFailure: "reserved for the decorators", opts: spans,
			alsoFails: []string{"OperationSpansAreTheDecorators"},
			mutate:    func(m *mutated) { m.traceGet("provider.get") },
		},
		"Get starts a new trace": {
			row: "BackendCallsAreChildSpans", wantFailure: "trace ID of span", opts: spans,
			alsoFails: []string{"OperationSpansAreTheDecorators"},
			mutate:    func(m *mutated) { m.traceGet("fake.get", trace.WithNewRoot()) },
		},
	}
}

// mapGetContext applies change to the context of every Get.
func (m *mutated) mapGetContext(change func(context.Context) context.Context) {
	m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
		return m.Faults.Get(change(ctx), id)
	}
}

// traceGet wraps every Get in an extra span.
func (m *mutated) traceGet(name string, opts ...trace.SpanStartOption) {
	m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
		tracer := trace.SpanFromContext(ctx).TracerProvider().Tracer("mutant")
		ctx, span := tracer.Start(ctx, name, opts...)
		defer span.End()
		return m.Faults.Get(ctx, id)
	}
}
