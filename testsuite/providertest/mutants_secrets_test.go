package providertest_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync/atomic"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/providers"
)

// beforeCreate calls do before every Create.
func (m *mutated) beforeCreate(do func(context.Context, providers.CreateRequest)) {
	m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
		do(ctx, req)
		return m.Faults.Create(ctx, req)
	}
}

func secretMutants() map[string]mutant {
	logs := func(attr func([]byte) slog.Attr) func(*mutated) {
		return func(m *mutated) {
			m.beforeCreate(func(ctx context.Context, req providers.CreateRequest) {
				providers.Logger(ctx).LogAttrs(ctx, providers.LevelWire-4, "request", attr(req.CloudInit))
			})
		}
	}
	tiered := withProfile(func(p *providers.Profile) { p.Logging = providers.LoggingTiered })
	// leakInError appends the last cloud-init to the matching errors.
	leakInError := func(when func(*providers.Error) bool) func(*mutated) {
		return func(m *mutated) {
			var last atomic.Pointer[[]byte]
			m.mapErrors(func(e *providers.Error) error {
				if data := last.Load(); data != nil && when(e) {
					e.Err = fmt.Errorf("%w: POST /?%s", e.Err, url.QueryEscape(string(*data)))
				}
				return e
			})
			create := m.create
			m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
				last.Store(&req.CloudInit)
				return create(ctx, req)
			}
		}
	}
	return map[string]mutant{
		"cloud-init is logged": {
			row: "SecretsStayInside", wantFailure: "leaked verbatim", opts: tiered,
			alsoFails: []string{"SecretsSurviveAnOutage", "SecretsSurviveAStall"},
			mutate:    logs(func(data []byte) slog.Attr { return slog.String("body", string(data)) }),
		},
		"cloud-init is logged as bytes": {
			row: "SecretsStayInside", wantFailure: "s3ntinel", opts: tiered,
			alsoFails: []string{"SecretsSurviveAnOutage", "SecretsSurviveAStall"},
			mutate:    logs(func(data []byte) slog.Attr { return slog.Any("body", data) }),
		},
		"cloud-init is logged as hex": {
			row: "SecretsStayInside", wantFailure: "as hex", opts: tiered,
			alsoFails: []string{"SecretsSurviveAnOutage", "SecretsSurviveAStall"},
			mutate:    logs(func(data []byte) slog.Attr { return slog.String("body", fmt.Sprintf("%x", data)) }),
		},
		"cloud-init is logged as Go code": {
			row: "SecretsStayInside", wantFailure: "as Go code", opts: tiered,
			alsoFails: []string{"SecretsSurviveAnOutage", "SecretsSurviveAStall"},
			mutate:    logs(func(data []byte) slog.Attr { return slog.String("body", fmt.Sprintf("%#v", data)) }),
		},
		"cloud-init is logged as numbers": {
			row: "SecretsStayInside", wantFailure: "as numbers", opts: tiered,
			alsoFails: []string{"SecretsSurviveAnOutage", "SecretsSurviveAStall"},
			mutate:    logs(func(data []byte) slog.Attr { return slog.String("body", fmt.Sprintf("%d", data)) }),
		},
		"cloud-init is in an error, encoded": {
			row: "SecretsStayInside", wantFailure: "as base64",
			alsoFails: []string{"SecretsSurviveAnOutage", "SecretsSurviveAStall"},
			mutate: func(m *mutated) {
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					id, err := m.Faults.Create(ctx, req)
					if e, ok := errors.AsType[*providers.Error](err); ok {
						e.Err = fmt.Errorf("%w: %s", e.Err, base64.StdEncoding.EncodeToString(req.CloudInit))
					}
					return id, err
				}
			},
		},
		"a credential is in an error": {
			row: "SecretsStayInside", wantFailure: "hunter2",
			alsoFails: []string{"SecretsSurviveAnOutage", "SecretsSurviveAStall"},
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error {
					e.Err = fmt.Errorf("%w: https://me:hunter2@backend", e.Err)
					return e
				})
			},
		},
		"a check shows a credential": {
			row: "SecretsStayInside", wantFailure: "hunter2",
			mutate: func(m *mutated) {
				m.check = func(ctx context.Context) []providers.TargetStatus {
					all := m.Faults.Check(ctx)
					all[0].Details = map[string]string{"url": "https://me:hunter2@backend"}
					return all
				}
			},
		},
		"cloud-init is in a span": {
			row: "SecretsStayOutOfSpans", wantFailure: "leaked verbatim",
			mutate: func(m *mutated) {
				m.beforeCreate(func(ctx context.Context, req providers.CreateRequest) {
					span := childSpan(ctx, "lab.Insert")
					span.SetAttributes(attribute.String("body", string(req.CloudInit)))
					span.End()
				})
			},
		},
		"a credential is in an event of the caller's span": {
			row: "SecretsStayOutOfSpans", wantFailure: "hunter2",
			mutate: func(m *mutated) {
				m.beforeCreate(func(ctx context.Context, _ providers.CreateRequest) {
					trace.SpanFromContext(ctx).AddEvent("dial", trace.WithAttributes(attribute.String("as", "me:hunter2")))
				})
			},
		},
		"a credential is in the status of a span": {
			row: "SecretsStayOutOfSpans", wantFailure: "hunter2",
			mutate: func(m *mutated) {
				m.beforeCreate(func(ctx context.Context, _ providers.CreateRequest) {
					span := childSpan(ctx, "lab.Dial")
					span.SetStatus(codes.Error, "refused for me:hunter2")
					span.End()
				})
			},
		},
		"no child spans to search for secrets": {
			row: "SecretsStayOutOfSpans", wantFailure: "the profile promises child spans", mutate: promisesSpans,
			alsoFails: []string{"OperationSpansAreTheDecorators", "BackendCallsAreChildSpans"},
		},
		"cloud-init is in the error of an outage": {
			row: "SecretsSurviveAnOutage", wantFailure: "s3ntinel",
			mutate: leakInError(func(e *providers.Error) bool { return strings.Contains(e.Err.Error(), "does not answer") }),
		},
		"cloud-init is in a timeout error": {
			row: "SecretsSurviveAStall", wantFailure: "s3ntinel",
			mutate: leakInError(func(e *providers.Error) bool { return errors.Is(e, context.DeadlineExceeded) }),
		},
	}
}

// childSpan starts a span only if ctx already has one.
func childSpan(ctx context.Context, name string, opts ...trace.SpanStartOption) trace.Span {
	if parent := trace.SpanFromContext(ctx); !parent.SpanContext().IsValid() {
		return parent
	}
	_, span := otel.Tracer("lab").Start(ctx, name, opts...)
	return span
}

func promisesSpans(m *mutated) {
	m.profile = func() providers.Profile {
		p := m.Faults.Profile()
		p.ChildSpans = providers.SpansDecorator
		return p
	}
}
