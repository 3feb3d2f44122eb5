package server_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
)

const (
	rawPut     = "PUT " + proxyA + " HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
	rawHold    = "POST " + proxyA + "/hold HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
	rawGet     = "GET " + proxyA + " HTTP/1.1\r\nHost: localhost\r\n"
	rawChunked = "Transfer-Encoding: chunked\r\n"
	// smuggled must never be served.
	smuggled = "DELETE " + proxyA + " HTTP/1.1\r\nHost: localhost\r\n\r\n"
)

// Ambiguous framing could let a request bypass a reverse proxy, so it must close the connection.
func TestServer_RejectsRequestSmuggling(t *testing.T) {
	t.Parallel()
	for name, r := range map[string]struct {
		sent string
		want string // statuses of all responses on the connection
	}{
		"two lengths": {
			rawPut + "Content-Length: 0\r\nContent-Length: 44\r\n\r\n" + smuggled, "400",
		},
		"two lengths in one":    {rawPut + "Content-Length: 0, 44\r\n\r\n" + smuggled, "400"},
		"length with a sign":    {rawPut + "Content-Length: +5\r\n\r\n" + smuggled, "400"},
		"length in hexadecimal": {rawPut + "Content-Length: 0x5\r\n\r\n" + smuggled, "400"},
		"empty length":          {rawPut + "Content-Length: \r\n\r\n" + smuggled, "400"},
		"overflowing length":    {rawPut + "Content-Length: 99999999999999999999\r\n\r\n" + smuggled, "400"},
		"chunks twice": {
			rawPut + "Transfer-Encoding: chunked, chunked\r\n\r\n0\r\n\r\n" + smuggled, "501",
		},
		"chunks in two lines": {
			rawPut + rawChunked + "Transfer-Encoding: x\r\n\r\n0\r\n\r\n" + smuggled, "501",
		},
		"identity encoding": {rawPut + "Transfer-Encoding: identity\r\n\r\n" + smuggled, "501"},
		"chunks with a tab": {
			rawPut + "Transfer-Encoding:\x0bchunked\r\n\r\n0\r\n\r\n" + smuggled, "400",
		},
		"space before the colon":  {rawPut + "Content-Length : 5\r\n\r\n" + smuggled, "400"},
		"name with a space":       {rawPut + "Content Length: 5\r\n\r\n" + smuggled, "400"},
		"name with a zero byte":   {rawPut + "X\x00: 5\r\n\r\n" + smuggled, "400"},
		"value with a zero byte":  {rawPut + "X: \x00\r\n\r\n" + smuggled, "400"},
		"value with a bare CR":    {rawPut + "X: a\rY: b\r\n\r\n" + smuggled, "400"},
		"line without a colon":    {rawPut + "Content-Length\r\n\r\n" + smuggled, "400"},
		"empty header name":       {rawPut + ": 5\r\n\r\n" + smuggled, "400"},
		"two hosts":               {"GET /healthz HTTP/1.1\r\nHost: localhost\r\nHost: y\r\n\r\n" + smuggled, "400"},
		"host with a slash":       {"GET /healthz HTTP/1.1\r\nHost: x/y\r\n\r\n" + smuggled, "400"},
		"unknown version":         {"GET /healthz HTTP/3.7\r\nHost: localhost\r\n\r\n" + smuggled, "505"},
		"no version":              {"GET /healthz\r\n\r\n" + smuggled, "400"},
		"path with a space":       {"GET /health z HTTP/1.1\r\nHost: localhost\r\n\r\n" + smuggled, "400"},
		"path with a zero byte":   {"GET /health\x00 HTTP/1.1\r\nHost: localhost\r\n\r\n" + smuggled, "400"},
		"method with a bracket":   {"G(T /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n" + smuggled, "400"},
		"chunk of a bad size":     {rawPut + rawChunked + "\r\n-1\r\n" + smuggled, "400"},
		"chunk of a huge size":    {rawPut + rawChunked + "\r\nfffffffffffffffff\r\n" + smuggled, "400"},
		"chunk that is too short": {rawPut + rawChunked + "\r\n1\r\nab\r\n0\r\n\r\n" + smuggled, "400"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startServer(t, newFixture(sampleProxies()...), server.Limits{})
			require.Equal(t, r.want, strings.Join(l.sendAll(t, r.sent), " "))
			l.fleet.set(func(f *fakeFleet) { require.Empty(t, f.reasons, "the smuggled request was served") })
		})
	}
}

func TestServer_FramesPipelinedRequests(t *testing.T) {
	t.Parallel()
	end := rawGet + "Connection: close\r\n\r\n"
	for name, r := range map[string]struct{ sent, want string }{
		// net/http prefers chunked encoding to Content-Length (RFC 9112, section 6.1). A reverse
		// proxy in front of the API must do the same.
		"length and chunks": {
			rawHold + "Content-Length: 9\r\n" + rawChunked + "\r\n2\r\n{}\r\n0\r\n\r\n" + end, "200 200",
		},
		"chunks and a length": {
			rawHold + rawChunked + "Content-Length: 2\r\n\r\n2\r\n{}\r\n0\r\n\r\n" + end, "200 200",
		},
		"two": {rawGet + "\r\n" + end, "200 200"},
		"length twice, the same": {
			rawHold + "Content-Length: 2\r\nContent-Length: 2\r\n\r\n{}" + end, "200 200",
		},
		"body that looks like a request": {
			rawHold + "Content-Length: " + strconv.Itoa(len(smuggled)) + "\r\n\r\n" + smuggled + end, "400 200",
		},
		"body of a GET": {rawGet + "Content-Length: 2\r\n\r\n{}" + end, "200 200"},
		"method in another header": {
			rawGet + "X-HTTP-Method-Override: DELETE\r\n\r\n" + end, "200 200",
		},
		"path in another header": {
			rawGet + "X-Original-URL: /v1/providers\r\n\r\n" + end, "200 200",
		},
		"hop-by-hop Authorization": {rawGet + "Connection: Authorization\r\n\r\n" + end, "200 200"},
		"trailer that is a header": {
			rawHold + rawChunked + "\r\n2\r\n{}\r\n0\r\nIf-Match: x\r\n\r\n" + end, "200 200",
		},
		"upgrade to HTTP/2": {
			rawGet + "Connection: Upgrade\r\nUpgrade: h2c\r\n\r\n" + end, "200 200",
		},
		"HTTP/2 preface": {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "404"},
		"bare LF line endings": {
			"GET " + proxyA + " HTTP/1.1\nHost: localhost\nConnection: close\n\n", "200",
		},
		"folded header": {rawGet + "X: a\r\n b\r\n\r\n" + end, "200 200"},
		"unknown expectation": {
			rawHold + "Expect: miracles\r\nContent-Length: 2\r\n\r\n{}", "417",
		},
		"asterisk": {
			"OPTIONS * HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", "200",
		},
		"truncated body":  {rawPut + "Content-Length: 100\r\n\r\n{}", "400"},
		"truncated chunk": {rawPut + rawChunked + "\r\n5\r\n{}", "400"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startServer(t, newFixture(sampleProxies()...), server.Limits{})
			require.Equal(t, r.want, strings.Join(l.sendAll(t, r.sent), " "))
			l.fleet.set(func(f *fakeFleet) { require.Empty(t, f.reasons) })
		})
	}
}

// sendAll writes bytes, half-closes the connection and returns the status of each response.
func (l *liveServer) sendAll(t *testing.T, sent string) (statuses []string) {
	t.Helper()
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", l.address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(testTimeout)))
	_, err = io.WriteString(conn, sent)
	require.NoError(t, err)
	require.NoError(t, conn.(*net.TCPConn).CloseWrite())
	for reader := bufio.NewReader(conn); ; {
		resp, err := http.ReadResponse(reader, nil)
		if err != nil {
			return statuses
		}
		_, err = io.Copy(io.Discard, resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		statuses = append(statuses, resp.Status[:3])
	}
}
