package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// siteTransport starts an HTTP/1 site and returns its URL and a Transport that trusts it.
func siteTransport(t *testing.T, scheme string, handler http.HandlerFunc) (string, *Transport) {
	t.Helper()
	site := httptest.NewUnstartedServer(handler)
	t.Cleanup(site.Close)
	if scheme == "http" {
		site.Start()
		return site.URL, NewTransport(TransportOptions{})
	}
	site.StartTLS()
	dialer := tls.Dialer{Config: site.Client().Transport.(*http.Transport).TLSClientConfig}
	return site.URL, NewTransport(TransportOptions{DialTLS: func(ctx context.Context) (*tls.Conn, error) {
		c, err := dialer.DialContext(ctx, "tcp", site.Listener.Addr().String())
		if err != nil {
			return nil, err
		}
		return c.(*tls.Conn), nil
	}})
}

func fetch(ctx context.Context, transport *Transport, url string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	res, err := transport.RoundTrip(r)
	if err != nil {
		return err
	}
	return res.Body.Close()
}

func TestTransport_ResendsWhenConnectionsPreviousRequestIsCancelled(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			var sends atomic.Int32
			arrived, closed := make(chan struct{}), make(chan struct{})
			url, transport := siteTransport(t, scheme, func(_ http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/second" && sends.Add(1) == 1 {
					close(arrived)
					<-r.Context().Done()
					close(closed)
				}
			})
			first, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			second := make(chan error, 1)
			// The hook runs when the connection is back in the pool, and the first request has no response yet.
			first = httptrace.WithClientTrace(first, &httptrace.ClientTrace{PutIdleConn: func(error) {
				go func() { second <- fetch(t.Context(), transport, url+"/second") }()
				<-arrived
				cancel(errors.New("the first client has left"))
				<-closed
			}})

			_ = fetch(first, transport, url+"/first") // may get its response or its cancellation
			require.NoError(t, <-second)
			require.EqualValues(t, 2, sends.Load())
		})
	}
}

func TestTransport_DoesNotResendAfterMalformedResponse(t *testing.T) {
	t.Parallel()
	var sends atomic.Int32
	url, transport := siteTransport(t, "http", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/second" {
			sends.Add(1)
			if conn, _, err := Hijack(w); err == nil {
				_, _ = io.WriteString(conn, "nonsense\r\n\r\n")
				_ = conn.Close()
			}
		}
	})
	first, cancel := context.WithCancel(t.Context())
	require.NoError(t, fetch(first, transport, url+"/first"))
	cancel()

	require.ErrorContains(t, fetch(t.Context(), transport, url+"/second"), "malformed")
	require.EqualValues(t, 1, sends.Load())
}

func TestTransport_ClosesHTTP2ConnectionOfPostCancelledWhileDialing(t *testing.T) {
	t.Parallel()
	site := httptest.NewUnstartedServer(http.NotFoundHandler())
	site.EnableHTTP2 = true
	site.StartTLS()
	defer site.Close()
	config := site.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	config.NextProtos = []string{"h2"}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	returned, dialed := make(chan struct{}), make(chan *tls.Conn, 1)
	transport := NewTransport(TransportOptions{DialTLS: func(ctx context.Context) (*tls.Conn, error) {
		defer close(dialed)
		cancel()
		<-returned
		c, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", site.Listener.Addr().String())
		if err != nil {
			return nil, err
		}
		dialed <- c.(*tls.Conn)
		return c.(*tls.Conn), nil
	}})
	transport.fresh.IdleConnTimeout = 0 // which would close it too, in the end

	r, err := http.NewRequestWithContext(ctx, http.MethodPost, site.URL, nil)
	require.NoError(t, err)
	_, err = transport.RoundTrip(r)
	require.ErrorIs(t, err, context.Canceled)
	close(returned)
	conn := <-dialed
	require.NotNil(t, conn)
	require.Equal(t, "h2", conn.ConnectionState().NegotiatedProtocol)
	isClosed := func() bool { return errors.Is(conn.SetReadDeadline(time.Time{}), net.ErrClosed) }
	require.Eventually(t, isClosed, time.Minute, time.Millisecond, "the connection stays open")
}
