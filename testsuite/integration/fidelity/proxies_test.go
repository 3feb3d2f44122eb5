package fidelity

import (
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/providers/local"
)

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func localProxy(t *testing.T) string {
	t.Helper()
	l, done := listen(t), make(chan error, 1)
	go func() { done <- local.Serve(t.Context(), l, slog.New(slog.DiscardHandler)) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
	return l.Addr().String()
}

func gatewayTo(t *testing.T, upstream string) string {
	t.Helper()
	return interceptingGatewayTo(t, upstream, nil, nil)
}

func interceptingGatewayTo(t *testing.T, upstream string, issuer *ca.Issuer, siteRoots *x509.CertPool) string {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	list, err := proxylist.Open(writeFile(t, upstream), proxylist.Options{Logger: log})
	require.NoError(t, err)
	g := gateway.New(gateway.Options{
		Bans: feedback.New(nil, feedback.Options{Logger: log, Clock: fleetview.SystemClock{}}),
		List: list, AllowPrivateTargets: target.AllowPrivate,
		Logger: log, Metrics: prometheus.NewRegistry(),
		Settings: gateway.Settings{Limits: gateway.DefaultLimits(), CA: issuer, SiteRoots: siteRoots},
	})
	l, done := listen(t), make(chan error, 1)
	go func() { done <- g.Run(t.Context(), l, nil) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
	return l.Addr().String()
}

func TestLocal_IsFaithful(t *testing.T) {
	t.Parallel()
	proxy{addr: localProxy(t)}.runAll(t)
}

func TestGateway_IsFaithfulInFrontOfLocal(t *testing.T) {
	t.Parallel()
	proxy{addr: gatewayTo(t, localProxy(t))}.runAll(t)
}
