package relay

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

// watchedTunnel has ShowsCuts, and has carried a request and the start of its response.
type watchedTunnel struct {
	*Closer
	client, site net.Conn
}

func beginResponse(t *testing.T, overTLS bool) watchedTunnel {
	client, front := tcpLeg(t)
	site, back := tcpLeg(t)
	closer, start := (&Tunnel{ShowsCuts: true}).Prepare(front, back, nil)
	start(nil)
	if overTLS {
		certFile, keyFile := filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
		roots := certificates.Write(t, certFile, keyFile)
		cert, err := tls.LoadX509KeyPair(certFile, keyFile)
		require.NoError(t, err)
		client = tls.Client(client, &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"})
		site = tls.Server(site, &tls.Config{Certificates: []tls.Certificate{cert}, SessionTicketsDisabled: true})
	}
	transfer(t, client, site, 100)
	transfer(t, site, client, 10_000)
	return watchedTunnel{Closer: closer, client: client, site: site}
}

func requireBrokenTLS(t *testing.T, err error) {
	t.Helper()
	op, ok := errors.AsType[*net.OpError](err)
	require.True(t, ok && op.Op == "local error", "the connection has ended with %v", err)
}

func TestTunnel_ShowsACutInAResponse(t *testing.T) {
	for name, cut := range map[string]func(watchedTunnel){
		"abort":        watchedTunnel.Abort,
		"reset":        func(w watchedTunnel) { http1.Reset(w.site) },
		"idle timeout": func(w watchedTunnel) { w.pair.expire() },
	} {
		t.Run(name, func(t *testing.T) {
			plain, secure := beginResponse(t, false), beginResponse(t, true)
			cut(plain)
			require.ErrorIs(t, drain(plain.client), syscall.ECONNRESET)
			cut(secure)
			requireBrokenTLS(t, drain(secure.client))
		})
	}
}

func TestTunnel_ShowsTheCloseOfAnExitThatWasDueToStop(t *testing.T) {
	w := beginResponse(t, true)
	transfer(t, w.site, w.client, 100)
	w.mu.Lock()
	w.goal.Deadline = time.Now() // SetGoal could close the tunnel first
	w.mu.Unlock()
	require.NoError(t, w.site.(*tls.Conn).NetConn().Close())
	requireBrokenTLS(t, drain(w.client))
}

// Clients repeat a request after a reset, and not after an error of TLS.
func TestTunnel_ResetsARequestWithoutAResponse(t *testing.T) {
	w := beginResponse(t, true)
	transfer(t, w.client, w.site, 100)
	http1.Reset(w.site)
	require.ErrorIs(t, drain(w.client), syscall.ECONNRESET)
}

func TestBreakTLS_ReachesAClientThatIsBehindInTheMiddleOfARecord(t *testing.T) {
	client, socket := tlsLeg(t)
	require.NoError(t, socket.SetWriteDeadline(time.Now().Add(100*time.Millisecond)))
	flood(socket)
	go http1.Abort(socket)
	_, err := io.Copy(io.Discard, client)
	requireBrokenTLS(t, err)
}
