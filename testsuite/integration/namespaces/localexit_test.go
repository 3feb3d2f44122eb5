//go:build tools && linux

package namespaces

import (
	"context"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/local"
)

// envLocalExit makes the test binary serve the proxy of the local provider at an address. That proxy needs a process of
// its own to dial from a namespace.
const envLocalExit = "TEST_LOCAL_EXIT"

func TestMain(m *testing.M) {
	if address := os.Getenv(envLocalExit); address != "" {
		log.Fatal(serveLocalExit(context.Background(), address))
	}
	m.Run()
}

func serveLocalExit(ctx context.Context, address string) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp4", address)
	if err != nil {
		return err
	}
	return local.Serve(ctx, listener, slog.Default())
}

// startLocalExit starts an exit on the gateway's machine, and a gateway for it.
func (l *connectionLab) startLocalExit() {
	const address = "127.0.0.1:3128"
	self, err := os.Executable()
	require.NoError(l.t, err)
	l.start(l.command(l.client, "env", envLocalExit+"="+address, self), address)
	l.startGateway("local", "http://"+address)
}

func TestLostConnections_BeyondALocalExitAreNoticed(t *testing.T) {
	t.Parallel()
	l := newLabWithoutExits(t)
	l.startLocalExit()
	for _, r := range l.routes {
		l.expect(false, r, http.MethodPost, "head", 10)
		l.expect(false, r, http.MethodGet, "body", 0)
	}
	for _, r := range l.routes {
		l.keepConnection(r)
	}

	l.causeFault(l.client, forgetConnections)
	for _, r := range l.routes {
		l.expect(true, r, http.MethodGet, "quick", 0)
	}
	l.requests.Wait()
}
