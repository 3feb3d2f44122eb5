package fake

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/providers"
)

// request describes one backend call.
type request struct {
	method   string // for example "instances.get"
	location string
	name     string
	bytes    int // cloud-init size
}

// call runs act on the backend with the timeout, span and logging that the profile specifies.
func call[T any](ctx context.Context, p *Provider, r request, act func() (T, error)) (T, error) {
	if p.profile.Timeouts == providers.TimeoutsPerCall {
		bounded, cancel := context.WithTimeout(ctx, p.callTimeout)
		defer cancel()
		ctx = bounded
	}
	ctx, end := p.span(ctx, r)
	out, err := send(ctx, p, r, act)
	end(err)
	p.logCall(ctx, r, err)
	return out, err
}

func send[T any](ctx context.Context, p *Provider, r request, act func() (T, error)) (T, error) {
	var zero T
	token, err := p.credential(ctx)
	if err != nil {
		return zero, err
	}
	if err := p.connect(ctx, r, token); err != nil {
		return zero, err
	}
	out, err := locked(p.backend, act)
	if stop := p.stopAfter(r.method); stop != nil {
		return zero, stop()
	}
	return out, err
}

func locked[T any](b *backend, act func() (T, error)) (T, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return act()
}

// connect applies the injected network and authentication faults to a call.
func (b *backend) connect(ctx context.Context, r request, token string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	b.mu.Lock()
	stalled := b.stalled
	b.mu.Unlock()
	if stalled != nil {
		select {
		case <-stalled:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.unreachable[r.location]:
		return errUnreachable(r.location)
	case b.denied, b.token != "" && b.token != token:
		return errDenied()
	case b.noRoute:
		return errNoRoute(http.StatusNotFound)
	}
	return nil
}

// logOutcome logs the result of a provider operation.
func (p *Provider) logOutcome(ctx context.Context, tgt target, err error) {
	if p.profile.Logging == providers.LoggingNone {
		return
	}
	attrs := []slog.Attr{slog.String("provider", p.name), slog.String("id", tgt.id)}
	if err != nil {
		attrs = append(attrs, slog.String("class", string(providers.ClassOf(err))), slog.String("error", err.Error()))
	}
	providers.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, "fake "+tgt.op, attrs...)
}

// logCall logs a failed backend call. With tiered logging it also logs every call at the detail
// and wire levels.
func (p *Provider) logCall(ctx context.Context, r request, err error) {
	logger := providers.Logger(ctx)
	if err != nil && p.profile.Logging != providers.LoggingNone {
		logger.LogAttrs(ctx, providers.LevelOutcome, "fake call failed", slog.String("call", r.method),
			slog.String("location", r.location), slog.String("error", err.Error()))
	}
	if p.profile.Logging == providers.LoggingTiered {
		logger.LogAttrs(ctx, providers.LevelDetail, "fake call", slog.String("call", r.method),
			slog.String("name", r.name), slog.Int("cloudInitBytes", r.bytes))
		logger.LogAttrs(ctx, providers.LevelWire, "fake wire", slog.String("call", r.method))
	}
}

// span starts a child span named in the profile's style. It never starts a root span.
func (p *Provider) span(ctx context.Context, r request) (context.Context, func(error)) {
	parent := trace.SpanFromContext(ctx)
	if p.profile.ChildSpans == providers.SpansNone || !parent.SpanContext().IsValid() {
		return ctx, func(error) {}
	}
	name := map[providers.ChildSpans]string{
		providers.SpansSDK: "memory.v1/" + r.method, providers.SpansTransport: "HTTP POST",
		providers.SpansDecorator: "fake." + r.method,
	}[p.profile.ChildSpans]
	tracer := parent.TracerProvider().Tracer("testsuite/fake")
	ctx, span := tracer.Start(ctx, name, trace.WithSpanKind(trace.SpanKindClient))
	return ctx, func(err error) {
		if backendErr, ok := errors.AsType[*BackendError](err); ok {
			span.SetStatus(codes.Error, backendErr.Code)
		}
		span.End()
	}
}
