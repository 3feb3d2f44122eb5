package kvm

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/digitalocean/go-libvirt"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/providers"
)

const tracerName = "github.com/egressfleet/egressfleet/providers/kvm"

// These RPCs have longer timeouts than the rest.
const (
	rpcStart    = "DomainCreate"
	rpcUpload   = "StorageVolUpload"
	rpcDownload = "StorageVolDownload"
)

// timeouts apply in addition to the deadline of the caller's context.
type timeouts struct {
	// call is the default per RPC. It exceeds libvirt's own 30s wait for a domain lock, so that
	// callers get libvirt's more specific error.
	call time.Duration
	// start includes launching QEMU and opening its disks.
	start time.Duration
	// transfer covers one seed image, at most a few MiB.
	transfer time.Duration
	create   time.Duration // a whole Create
	check    time.Duration // the health check of one host
}

func defaultTimeouts() timeouts {
	return timeouts{
		call: 40 * time.Second, start: 90 * time.Second, transfer: 60 * time.Second,
		create: 4*time.Minute + 30*time.Second, check: 15 * time.Second,
	}
}

func (b timeouts) forRPC(rpc string) time.Duration {
	switch rpc {
	case rpcStart:
		return b.start
	case rpcUpload, rpcDownload:
		return b.transfer
	default:
		return b.call
	}
}

// rpcError adds the host and RPC name to an error.
type rpcError struct {
	host, rpc string
	err       error
}

func (e *rpcError) Error() string { return fmt.Sprintf("host %s: %s: %v", e.host, e.rpc, e.err) }
func (e *rpcError) Unwrap() error { return e.err }

// client returns a libvirt client for one operation on h. Each RPC gets a timeout, a child span
// and a log line. No RPC starts after ctx is done.
func (p *Provider) client(ctx context.Context, h *host, do func(context.Context, func(api) error) error) rpcClient {
	return rpcClient{invoke: func(rpc string, fn func(api) error) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		timeout := p.timeouts.forRPC(rpc)
		ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no response within %s", timeout))
		defer cancel()
		ctx, span := startSpan(ctx, h.Name, rpc)
		defer span.End()
		start := time.Now()
		err := do(ctx, fn)
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w (%w)", err, context.Cause(ctx))
		}
		p.recordCall(ctx, span, &rpcError{h.Name, rpc, err}, time.Since(start))
		if err != nil {
			return &rpcError{h.Name, rpc, err}
		}
		return nil
	}}
}

// startSpan starts a child of the span in ctx. It is a no-op if ctx has no span.
func startSpan(ctx context.Context, host, rpc string) (context.Context, trace.Span) {
	tracer := trace.SpanFromContext(ctx).TracerProvider().Tracer(tracerName)
	return tracer.Start(ctx, "kvm."+rpc, trace.WithSpanKind(trace.SpanKindClient),
		trace.WithAttributes(attribute.String("kvm.host", host)))
}

// recordCall logs an RPC's result and annotates its span. Failures use LevelOutcome because they
// may be the only explanation of a failed operation. libvirt's messages are safe to log because
// user-data never appears in XML.
func (p *Provider) recordCall(ctx context.Context, span trace.Span, call *rpcError, elapsed time.Duration) {
	attrs := []slog.Attr{
		slog.String("host", call.host), slog.String("rpc", call.rpc), slog.Duration("took", elapsed),
	}
	if call.err == nil {
		p.reporter.Logger(ctx).LogAttrs(ctx, providers.LevelDetail, "kvm call", attrs...)
		return
	}
	if code, _, ok := errorCode(call.err); ok {
		span.SetAttributes(attribute.Int("kvm.code", int(code)))
		attrs = append(attrs, slog.Int("code", int(code)))
		if code == libvirt.ErrNoDomain || code == libvirt.ErrNoStorageVol { // expected during lookups
			p.reporter.Logger(ctx).LogAttrs(ctx, providers.LevelDetail, "kvm call returned not found", attrs...)
			return
		}
	}
	span.SetStatus(codes.Error, call.rpc)
	p.reporter.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, "kvm call failed",
		append(attrs, slog.String("error", call.err.Error()))...)
}
