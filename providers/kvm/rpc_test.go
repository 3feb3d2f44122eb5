package kvm

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/conn"
)

// runLifecycle calls each provider method once.
func runLifecycle(t *testing.T, ctx context.Context, p *Provider) { //nolint:revive // t comes first in test helpers
	t.Helper()
	id, err := p.Create(ctx, request("watched"))
	require.NoError(t, err)
	_, err = p.Get(ctx, id)
	require.NoError(t, err)
	_, err = p.ListByTag(ctx)
	require.NoError(t, err)
	require.NoError(t, p.Delete(ctx, id))
	p.Check(ctx)
}

func TestRPC_CreatesChildSpan(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewSpanRecorder()
	tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("test")
	ctx, parent := tracer.Start(t.Context(), "operation")
	f := newFixture("a")
	runLifecycle(t, ctx, f.open(t))
	ended := spans.Ended()
	parent.End()
	require.Len(t, ended, len(f.hosts["a"].callLog), "one span for each call")
	names := map[string]bool{}
	for _, s := range ended {
		names[s.Name()] = true
		require.Equal(t, parent.SpanContext().SpanID(), s.Parent().SpanID(), s.Name())
		require.Equal(t, trace.SpanKindClient, s.SpanKind(), s.Name())
		require.True(t, strings.HasPrefix(s.Name(), "kvm."), s.Name())
		require.Equal(t, "kvm.host", string(s.Attributes()[0].Key))
	}
	require.True(t, names["kvm.DomainCreate"] && names["kvm.StorageVolUpload"])
}

func TestRPC_LogsHostAndName(t *testing.T) {
	t.Parallel()
	var lines bytes.Buffer
	log := slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: providers.LevelWire}))
	ctx := providers.WithLogger(t.Context(), log)
	f := newFixture("a")
	p := f.open(t)
	runLifecycle(t, ctx, p)
	f.hosts["a"].fail(conn.StageDial, conn.Unreachable)
	_, err := p.ListByTag(ctx)
	require.Error(t, err)
	_, err = p.Get(ctx, formatID("a", providers.NameFromUID("watched")))
	require.Error(t, err)
	named := 0
	for line := range strings.Lines(lines.String()) {
		require.Contains(t, line, "provider="+providerName)
		if strings.Contains(line, `msg="kvm list`) {
			continue // covers all hosts
		}
		require.Contains(t, line, "host=a", line)
		if strings.Contains(line, "name="+providers.NameFromUID("watched")) {
			named++
		}
	}
	require.Greater(t, named, 20)
}

func TestRPC_TimesOut(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	p := f.open(t)
	id := mustCreate(t, p, "bounded")
	p.timeouts.call = 10 * time.Millisecond
	release := f.hosts["a"].stall()
	defer release()
	_, err := p.Get(t.Context(), id)
	require.ErrorIs(t, err, providers.ErrTransient)
	require.ErrorContains(t, err, "no response within 10ms")
	require.ErrorContains(t, err, "host a: DomainLookupByName")
}

func TestDefaultTimeouts_ExceedLibvirtLockTimeout(t *testing.T) {
	t.Parallel()
	b := defaultTimeouts()
	const libvirtLockTimeout = 30 * time.Second
	for _, rpc := range []string{"DomainDestroyFlags", rpcStart, rpcUpload, rpcDownload} {
		require.Greater(t, b.forRPC(rpc), libvirtLockTimeout, rpc)
	}
	require.Less(t, b.create, 5*time.Minute, "a blocking Create must finish within 5 minutes")
}

func TestLockName_ReturnsTheCauseOfACancellation(t *testing.T) {
	t.Parallel()
	var p Provider
	release, err := p.lockName(t.Context(), "x")
	require.NoError(t, err)
	ended, cancel := context.WithCancelCause(t.Context())
	cause := errors.New("took too long")
	cancel(cause)
	_, err = p.lockName(ended, "x")
	require.ErrorIs(t, err, cause)
	other, err := p.lockName(t.Context(), "y")
	require.NoError(t, err, "different names must not block each other")
	other()
	release()
}

func TestRPC_DoesNotLogNotFoundAsFailure(t *testing.T) {
	t.Parallel()
	var lines bytes.Buffer
	log := slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: providers.LevelOutcome}))
	_, err := newFixture("a").open(t).Get(providers.WithLogger(t.Context(), log), formatID("a", "x"))
	require.ErrorIs(t, err, providers.ErrNotFound)
	require.Equal(t, 1, strings.Count(lines.String(), "\n"), lines.String())
}
