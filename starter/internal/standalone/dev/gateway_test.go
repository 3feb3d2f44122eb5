package dev

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
)

// The test binary doubles as the worker.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "--config" {
		fmt.Println(fakeWorker(os.Args[2]))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// fakeWorker binds its ports in the worker's order, and reports a busy one in the same words.
func fakeWorker(file string) error {
	cfg, err := config.Sources{File: file}.Load()
	if err != nil {
		return err
	}
	api, err := net.Listen("tcp", cfg.API.Address())
	if err != nil {
		return err
	}
	gateway, err := net.Listen("tcp", cfg.Gateway.Address())
	if err != nil {
		return fmt.Errorf("free it, or set %s to another port", config.EnvGatewayPort)
	}
	defer gateway.Close()
	link, err := supervision.Inherit()
	if err != nil {
		return err
	}
	link.Send(supervision.Message{Kind: supervision.Ready})
	return http.Serve(api, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
}

// newWorkerRunner returns a runner for fakeWorker, with free ports in place of the defaults.
func newWorkerRunner(t *testing.T) (context.Context, *runner) {
	t.Helper()
	s, err := settingsFromEnv(fakeEnv(nil))
	require.NoError(t, err)
	for _, port := range []*int{&s.API.Number, &s.UI.Number, &s.Gateway.Number} {
		*port, err = ports.Take()
		require.NoError(t, err)
	}
	self, err := os.Executable()
	require.NoError(t, err)
	s.programs.worker = self
	ctx := t.Context()
	r, err := newRunner(ctx, s, statedir.At(t.TempDir()), nil, new(strings.Builder))
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(r.state.Path(statedir.LogDir), statedir.DirMode))
	t.Cleanup(func() { r.stop(ctx) })
	return ctx, r
}

func TestStartWorker_KeepsFreeGatewayPort(t *testing.T) {
	t.Parallel()
	ctx, r := newWorkerRunner(t)
	port := r.settings.Gateway.Number
	require.NoError(t, r.startWorker(ctx))
	require.Equal(t, port, r.settings.Gateway.Number)
	require.Empty(t, fmt.Sprint(r.out))
}

func TestStartWorker_MovesGatewayOffBusyDefaultPort(t *testing.T) {
	t.Parallel()
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer busy.Close()
	for name, port := range map[string]func(*runner) int{
		"taken before the check": func(*runner) int { return busy.Addr().(*net.TCPAddr).Port },
		"taken after the check":  func(r *runner) int { return r.settings.API.Number },
	} {
		ctx, r := newWorkerRunner(t)
		g := &r.settings.Gateway
		g.Number = port(r)
		require.NoError(t, r.startWorker(ctx), name)
		require.Contains(t, fmt.Sprint(r.out), fmt.Sprintf("port %d is in use, so the gateway uses port", port(r)))
		require.Contains(t, fmt.Sprint(r.out), fmt.Sprintf("uses port %d;", g.Number))
		conn, err := net.Dial("tcp", g.Address())
		require.NoError(t, err, name)
		require.NoError(t, conn.Close())
	}
}

func TestStartWorker_NeverMovesExplicitGatewayPort(t *testing.T) {
	t.Parallel()
	ctx, r := newWorkerRunner(t)
	r.settings.Gateway.Number, r.settings.Gateway.Explicit = r.settings.API.Number, true
	require.ErrorContains(t, r.startWorker(ctx), "set EGRESSFLEET_GATEWAY_PORT to another port")
}

func TestGatewaySettings_FollowEnvironment(t *testing.T) {
	t.Parallel()
	const prefix = "EGRESSFLEET_GATEWAY_"
	g := settings.Gateway{Port: settings.Port{Number: 1}}
	require.NoError(t, readGatewayEnv(&g,
		[]string{prefix + "HOST=::1", prefix + "TLS_CERTIFICATE=a b", prefix + "TLS_KEY=k"}))
	require.Equal(t, "https://[::1]:1", g.URL())
	require.Equal(t, " --proxy-cacert 'a b'", g.CurlFlags())
	require.ErrorContains(t, readGatewayEnv(&g, []string{prefix + "SITE_RATE=fast"}), "from "+prefix+"SITE_RATE")
	require.ErrorContains(t, readGatewayEnv(&g, []string{prefix + "HOST=0.0.0.0"}), "runs without tokens")
}
