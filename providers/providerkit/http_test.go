package providerkit_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// getOverHTTP2 sends a request through a new transport, on a connection in memory whose other end is given to serve.
func getOverHTTP2(ctx context.Context, serve func(net.Conn)) error {
	near, far := net.Pipe()
	defer far.Close()
	go serve(far)

	transport := providerkit.NewTransport()
	transport.Proxy = nil
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return near, nil }
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetUnencryptedHTTP2(true)

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://cloud.example", http.NoBody)
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

func TestNewTransport_ClosesASilentHTTP2Connection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 21*time.Second)
		defer cancel()
		err := getOverHTTP2(ctx, func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
		require.ErrorContains(t, err, "connection lost")
	})
}

func TestNewTransport_WaitsForASlowHTTP2Server(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-time.After(5 * time.Minute) })
		require.NoError(t, getOverHTTP2(t.Context(), func(conn net.Conn) {
			server := &http.Server{Handler: slow, Protocols: new(http.Protocols), ReadHeaderTimeout: time.Hour}
			server.Protocols.SetUnencryptedHTTP2(true)
			_ = server.Serve(&oneConnListener{conn})
		}))
	})
}

type oneConnListener struct{ conn net.Conn }

func (l *oneConnListener) Accept() (net.Conn, error) {
	if l.conn == nil {
		return nil, net.ErrClosed
	}
	conn := l.conn
	l.conn = nil
	return conn, nil
}

func (*oneConnListener) Close() error   { return nil }
func (*oneConnListener) Addr() net.Addr { return &net.TCPAddr{} }
