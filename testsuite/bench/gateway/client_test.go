package gateway

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOpenTunnels_FailsOnAnyBadResponse(t *testing.T) {
	t.Parallel()
	reply := func(head string, bodyBytes int) func(net.Conn) {
		return func(conn net.Conn) {
			in := bufio.NewReader(conn)
			_, _ = http.ReadRequest(in)
			_, _ = io.WriteString(conn, head+"\r\n\r\n")
			_, _ = in.Discard(requestBytes)
			_, _ = conn.Write(chunk[:bodyBytes])
		}
	}
	for name, c := range map[string]struct {
		serve func(net.Conn)
		want  error
	}{
		"the stub": {serveUpstream, nil},
		"refused":  {reply("HTTP/1.1 502 Bad Gateway", idleBytes), errRefused},
		"short":    {reply("HTTP/1.1 200 OK", idleBytes-1), io.EOF},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			go func() { _ = accept(l, c.serve) }()
			bed := &testbed{address: l.Addr().String(), upstreams: []int{1}, cleanups: []func() error{l.Close}}
			_, err = bed.openTunnels(t.Context(), dialTunnel, clients+1)
			require.NoError(t, bed.close())
			require.ErrorIs(t, err, c.want)
		})
	}
}

// lateWriter is a connection whose writer gets no CPU for a second after each Write.
type lateWriter struct{ net.Conn }

func (c lateWriter) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	<-time.After(time.Second)
	return n, err
}

func TestOrderedConn_KeepsConnectionWhoseWriterIsLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go func() {
			in := bufio.NewReader(far)
			for {
				if _, err := http.ReadRequest(in); err != nil {
					return
				}
				_, _ = io.WriteString(far, "HTTP/1.1 204 No Content\r\n\r\n")
			}
		}()
		dial := func(context.Context, string, string) (net.Conn, error) {
			return newOrderedConn(lateWriter{near}), nil
		}
		conn, err := (&http.Transport{DialContext: dial}).NewClientConn(t.Context(), "http", "site.test:80")
		require.NoError(t, err)
		defer conn.Close()

		for range 2 {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://site.test/", nil)
			require.NoError(t, err)
			resp, err := conn.RoundTrip(req)
			require.NoError(t, err)
			require.NoError(t, resp.Body.Close())
		}
	})
}

func TestCheck_AcceptsOnlyTheSitesPage(t *testing.T) {
	t.Parallel()
	body := func(text string) func(*http.Response) {
		return func(r *http.Response) { r.Body = io.NopCloser(strings.NewReader(text)) }
	}
	for name, c := range map[string]struct {
		change func(*http.Response)
		want   error
	}{
		"unchanged":         {func(*http.Response) {}, nil},
		"status":            {func(r *http.Response) { r.StatusCode = http.StatusBadGateway }, errWrongResponse},
		"client's protocol": {func(r *http.Response) { r.Proto = http2.name }, errWrongResponse},
		"site's protocol":   {func(r *http.Response) { r.Header.Set(siteProtocolHeader, http2.name) }, errWrongResponse},
		"short body":        {body("\x00"), errWrongResponse},
		"changed body":      {body("\x00x"), errWrongResponse},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			site := httptest.NewRecorder()
			servePage(site, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/2", nil))
			resp := site.Result()
			defer resp.Body.Close()
			c.change(resp)
			require.ErrorIs(t, http1.check(resp, 2, nil), c.want)
		})
	}
}
