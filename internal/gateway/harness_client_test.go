package gateway

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/proxy"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
)

// client is a raw connection to the gateway.
type client struct {
	net.Conn
	t      *testing.T
	reader *bufio.Reader
}

// response is what a client got. A SOCKS5 success has status 200, and a failure has only socksErr.
type response struct {
	status   int
	header   http.Header
	exit     string // the upstream's name
	body     string
	socksErr error
}

func (l *lab) client() *client {
	conn, err := l.dial(l.t.Context(), "tcp", l.addr)
	require.NoError(l.t, err)
	l.t.Cleanup(func() { _ = conn.Close() })
	return &client{Conn: conn, t: l.t, reader: bufio.NewReader(conn)}
}

// send writes in the background, because the gateway may respond without reading everything.
func (c *client) send(text string) { go io.WriteString(c, text) } //nolint:errcheck // reads show the result

func (c *client) line() string {
	line, err := c.reader.ReadString('\n')
	require.NoError(c.t, err)
	return strings.TrimSuffix(line, "\n")
}

func (c *client) rest() string {
	rest, _ := io.ReadAll(c.reader)
	return string(rest)
}

// echoes reports whether the tunnel still works.
func (c *client) echoes() bool {
	c.send("ping\n")
	line, _ := c.reader.ReadString('\n')
	return line == "ping\n"
}

func (c *client) roundTrip(request string) response {
	c.send(request)
	resp, err := http.ReadResponse(c.reader, nil)
	require.NoError(c.t, err)
	r := response{status: resp.StatusCode, header: resp.Header}
	if r.status == http.StatusOK && strings.HasPrefix(request, http.MethodConnect) {
		r.exit = c.line()
		return r
	}
	body, err := io.ReadAll(resp.Body)
	require.NoError(c.t, err)
	if r.body = string(body); r.status == http.StatusOK {
		r.exit, r.body, _ = strings.Cut(r.body, "\n")
	}
	return r
}

func (c *client) Dial(_, _ string) (net.Conn, error) { return c.Conn, nil }

// wgetHeaders get a client the gateway's error pages also under a run, so that a test can read their reasons.
const wgetHeaders = "Accept: */*\r\nAccept-Encoding: identity\r\nConnection: Keep-Alive\r\n"

// request sends one request for host. userinfo is "user:password", "user" or empty.
func (c *client) request(p protocol, host, userinfo string) response {
	var auth *proxy.Auth
	header := "Host: " + host + "\r\n"
	if user, password, _ := strings.Cut(userinfo, ":"); userinfo != "" {
		auth = &proxy.Auth{User: user, Password: password}
		header += "Proxy-Authorization: " + login{user, password}.basic() + "\r\n"
	}
	switch p {
	case protocolConnect:
		return c.roundTrip("CONNECT " + host + ":443 HTTP/1.1\r\n" + header + "\r\n")
	case protocolHTTP:
		return c.roundTrip("GET http://" + host + "/page?key=private HTTP/1.1\r\n" + header + wgetHeaders + "\r\n")
	default:
		socks, err := proxy.SOCKS5("tcp", "gateway:1", auth, c)
		require.NoError(c.t, err)
		if _, err := socks.Dial("tcp", host+":443"); err != nil {
			return response{socksErr: err}
		}
		return response{status: http.StatusOK, exit: c.line()}
	}
}

func (l *lab) request(p protocol, host, userinfo string) response {
	c := l.client()
	defer c.Close()
	return c.request(p, host, userinfo)
}

// exit returns the upstream that serves a tunnel to the site.
func (l *lab) exit(userinfo string) string { return l.request(protocolConnect, site, userinfo).exit }

func (l *lab) countExits(n int, userinfo string) map[string]int {
	counts := map[string]int{}
	for range n {
		counts[l.exit(userinfo)]++
	}
	return counts
}

func (l *lab) openTunnel(userinfo string) *client {
	c := l.client()
	require.Equal(l.t, http.StatusOK, c.request(protocolConnect, site, userinfo).status)
	return c
}

func (l *lab) upload(method, body string) response {
	return l.client().roundTrip(fmt.Sprintf("%s http://%s/ HTTP/1.1\r\nHost: %[2]s\r\nContent-Length: %d\r\n\r\n%s",
		method, site, len(body), body))
}

// assertRefused checks the status, and that Proxy-Status contains text. SOCKS5 carries neither.
func (r response) assertRefused(t *testing.T, status int, text string) {
	t.Helper()
	if r.socksErr != nil {
		assert.NotErrorIs(t, r.socksErr, io.EOF, "closed without a reply")
		return
	}
	assert.Equal(t, status, r.status)
	assert.Contains(t, r.header.Get("Proxy-Status"), text)
	assert.Equal(t, status == 503 || status == 429, r.header.Get("Retry-After") != "", "Retry-After")
	assert.Equal(t, status == 407, r.header.Get("Proxy-Authenticate") != "", "Proxy-Authenticate")
}

func eachProtocol(t *testing.T, test func(*testing.T, *lab, protocol)) {
	for _, p := range []protocol{protocolConnect, protocolHTTP, protocolSOCKS} {
		t.Run(string(p), func(t *testing.T) { simulate(t, func(t *testing.T, l *lab) { test(t, l, p) }) })
	}
}

type login struct{ user, password string }

func (l login) basic() string { return basicauth.Login{User: l.user, Password: l.password}.Header() }

func parseBasic(header string) login {
	l := basicauth.Parse(header)
	return login{l.User, l.Password}
}
