package h1server

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func sendAhead(w http.ResponseWriter, bytes int) {
	for range bytes {
		w.(AheadSender).SendAhead()
	}
}

func TestSendAhead_LeavesEveryResponseAsItWas(t *testing.T) {
	for _, request := range []string{
		get,
		"GET /hints HTTP/1.1|Host: a||",
		"GET /stream HTTP/1.1|Host: a||",
		"POST /echo HTTP/1.1|Host: a|Expect: 100-continue|Content-Length: 2||hi",
		"GET / HTTP/1.0|Connection: keep-alive||",
	} {
		for bytes := range MaxAhead + 2 {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(io.Discard)
				want := converse(t, s, request, get)
				s.opts.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
					sendAhead(w, bytes)
					handle(w, req)
					sendAhead(w, bytes) // after an interim response, or too late
				})
				assert.Equal(t, want, converse(t, s, request, get), "%d bytes for %s", bytes, request)
			})
		}
	}
}

func TestSendAhead_SendsOnlyWhereItIsSafe(t *testing.T) {
	for request, want := range map[string]string{
		get:                "HTT",
		"GET / HTTP/1.0||": "",
		"GET / HTTP/1.1|Host: a|TE: deflate,gzip;q=0.3||":                 "",
		"GET / HTTP/1.1|Host: a|User-Agent: wget2/1.99.1||":               "",
		"GET / HTTP/1.1|Host: a|Accept-Encoding: gzip, xz, lzma||":        "",
		"GET / HTTP/1.1|Host: a|Connection: Upgrade|Upgrade: websocket||": "",
		"CONNECT a:443 HTTP/1.1|Host: a:443||":                            "",
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(io.Discard)
			s.opts.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				sendAhead(w, 3)
				synctest.Wait()
				panic(http.ErrAbortHandler)
			})
			assert.Equal(t, want, converse(t, s, request), request)
		})
	}
}

// lingerSpy records whether a close would be a reset, and whether the first one was.
type lingerSpy struct {
	net.Conn
	wouldReset, isClosed, wasReset bool
}

func (c *lingerSpy) SetLinger(seconds int) error {
	c.wouldReset = seconds == 0
	return nil
}

func (c *lingerSpy) Close() error {
	if !c.isClosed {
		c.isClosed = true
		c.wasReset = c.wouldReset
	}
	return c.Conn.Close()
}

func TestServer_ResetsOnlyAfterAPartOfAResponse(t *testing.T) {
	writeOfFour := func(body string) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) {
			w.Header().Set("Content-Length", "4")
			_, _ = io.WriteString(w, body)
		}
	}
	for name, row := range map[string]struct {
		ahead          int
		write          func(http.ResponseWriter)
		aborts, resets bool
	}{
		"nothing":                 {aborts: true},
		"bytes ahead":             {ahead: 2, aborts: true, resets: true},
		"half a body":             {write: writeOfFour("pa"), aborts: true, resets: true},
		"half a body, unnoticed":  {write: writeOfFour("pa"), resets: true},
		"a whole body":            {write: writeOfFour("page"), aborts: true},
		"bytes ahead of the rest": {ahead: 2, write: writeOfFour("page")},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, socket := net.Pipe()
			spy := &lingerSpy{Conn: socket}
			s := newServer(io.Discard)
			s.opts.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				sendAhead(w, row.ahead)
				synctest.Wait()
				assert.Equal(t, row.ahead > 0, spy.wouldReset, "%s: if the process were killed", name)
				if row.write != nil {
					row.write(w)
				}
				if row.aborts {
					panic(http.ErrAbortHandler)
				}
			})
			go s.serve(t.Context(), spy)
			_, err := io.WriteString(client, strings.ReplaceAll("GET / HTTP/1.1|Host: a|Connection: close||", "|", "\r\n"))
			require.NoError(t, err)
			_, _ = io.Copy(io.Discard, client)
			assert.Equal(t, row.resets, spy.wasReset, name)
		})
	}
}
