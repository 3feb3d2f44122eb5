package relay

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// siteTransport starts a site, and returns its URL and a Transport.
func siteTransport(t *testing.T, handler http.HandlerFunc) (string, *Transport) {
	t.Helper()
	site := httptest.NewServer(handler)
	t.Cleanup(site.Close)
	return site.URL, NewTransport(TransportOptions{})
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
	var sends atomic.Int32
	arrived, closed := make(chan struct{}), make(chan struct{})
	url, transport := siteTransport(t, func(_ http.ResponseWriter, r *http.Request) {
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
}

func TestTransport_DoesNotResendAfterMalformedResponse(t *testing.T) {
	t.Parallel()
	var sends atomic.Int32
	url, transport := siteTransport(t, func(w http.ResponseWriter, r *http.Request) {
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
