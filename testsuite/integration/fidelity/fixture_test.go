package fidelity

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http/httputil"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const timeout = 30 * time.Second

// Messages use \n for CRLF and SITE for the site's address.
const (
	get       = "GET http://SITE/ HTTP/1.1\nHost: SITE\n"
	post      = "POST http://SITE/ HTTP/1.1\nHost: SITE\n"
	ok        = "HTTP/1.1 200 OK\n"
	chunked   = "Transfer-Encoding: chunked\n"
	emptyBody = "Content-Length: 0\n"
)

// scenarios maps a name to a script that plays both the client and the site.
type scenarios map[string]func(*exchange)

// proxy is the proxy under test.
type proxy struct {
	addr      string
	reference bool // it is tinyproxy
	// wrapClient and siteTLS, if set, put further protocols under a script's messages.
	wrapClient func(*peer)
	siteTLS    *tls.Config
	// demandsHTTP2 is set if the site refuses a handshake that offers only the client's HTTP/1.1.
	demandsHTTP2 bool
	// codesOnly is set if HTTP/2 is involved, which has no reason phrases.
	codesOnly bool
	// http2Client is set if the script's client is a bridge to HTTP/2.
	http2Client bool
}

func (p proxy) runAll(t *testing.T) {
	t.Helper()
	p.run(t, requests(), responses(), streams(), cutOffs(), differences())
	if !p.reference {
		p.run(t, beyondTinyproxy())
	}
}

func (p proxy) run(t *testing.T, tables ...scenarios) {
	t.Helper()
	for _, table := range tables {
		for name, script := range table {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				x := &exchange{t: t, proxy: p, listener: listen(t)}
				x.client = x.newPeer(net.Dial("tcp", p.addr))
				if p.wrapClient != nil {
					p.wrapClient(x.client)
				}
				script(x)
			})
		}
	}
}

func listen(t *testing.T) *net.TCPListener {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

type exchange struct {
	proxy
	t            *testing.T
	listener     *net.TCPListener
	client, site *peer
}

// accept waits for the proxy to connect to the site.
func (x *exchange) accept() *peer {
	require.NoError(x.t, x.listener.SetDeadline(time.Now().Add(timeout)))
	x.site = x.newPeer(x.listener.Accept())
	if x.siteTLS == nil {
		return x.site
	}
	conn := tls.Server(x.site.tcp, x.siteTLS)
	if err := conn.HandshakeContext(x.t.Context()); err != nil && x.demandsHTTP2 {
		return x.accept()
	}
	x.site.useTLS(conn, x.siteTLS.NextProtos[0])
	return x.site
}

// request sends a request and requires that its head arrives unchanged, in origin form.
func (x *exchange) request(head string, body ...string) {
	x.client.send(head + "\n" + strings.Join(body, ""))
	x.accept().expectHead(strings.Replace(head, "http://SITE", "", 1))
}

// respond sends a response and requires that its head arrives unchanged.
func (x *exchange) respond(head string, body ...string) {
	x.site.send(head + "\n" + strings.Join(body, ""))
	x.client.expectHead(head)
}

// expectCut requires the rest of a body, and then a failure of the connection. Through tinyproxy or a bridge, the
// client gets only the error that it derives from the framing, if any.
func (x *exchange) expectCut(want string, byFraming error) {
	switch {
	case x.reference || x.http2Client:
		x.client.expectEnd(want, byFraming)
	case x.client.inTunnel:
		got, err := io.ReadAll(x.client.body)
		require.ErrorContains(x.t, err, "local error: tls:")
		require.Equal(x.t, want, string(got))
	default:
		x.client.expectEnd(want, syscall.ECONNRESET)
	}
}

// either returns what is expected of the proxy under test.
func (x *exchange) either(tinyproxy, ours string) string {
	if x.reference {
		return tinyproxy
	}
	return ours
}

type socket interface {
	net.Conn
	CloseWrite() error
}

// peer is the client's or the site's socket.
type peer struct {
	socket
	tcp  *net.TCPConn // under socket
	t    *testing.T
	site string
	in   *bufio.Reader
	body io.Reader // decodes the body that follows the latest head

	codesOnly bool
	inTunnel  bool // its requests are for a site, not a proxy
}

func (x *exchange) newPeer(c net.Conn, err error) *peer {
	require.NoError(x.t, err)
	p := &peer{t: x.t, site: x.listener.Addr().String(), codesOnly: x.codesOnly}
	p.use(c.(*net.TCPConn))
	return p
}

// use makes s the socket on which the script sends and receives.
func (p *peer) use(s socket) {
	p.socket, p.in = s, bufio.NewReader(s)
	if tcp, ok := s.(*net.TCPConn); ok {
		p.tcp = tcp
		p.t.Cleanup(func() { _ = tcp.Close() })
		require.NoError(p.t, tcp.SetDeadline(time.Now().Add(timeout)))
	}
}

// tunnelTargets gives a request the origin form. One without a path, or with a login, stays in absolute form.
var tunnelTargets = strings.NewReplacer(" http://SITE/", " /", " http://", " https://", " HTTP://", " HTTPS://")

func (p *peer) send(text string) {
	if p.inTunnel {
		text = tunnelTargets.Replace(text)
	}
	_, err := io.WriteString(p, strings.NewReplacer("\n", "\r\n", "SITE", p.site).Replace(text))
	require.NoError(p.t, err)
}

func (p *peer) reset() {
	require.NoError(p.t, p.tcp.SetLinger(0))
	require.NoError(p.t, p.tcp.Close())
}

// head reads up to an empty line.
func (p *peer) head() (lines []string) {
	p.body = p.in
	for {
		line, err := p.in.ReadString('\n')
		require.NoError(p.t, err, "after %q", lines)
		if line == "\r\n" {
			return lines
		}
		if line == "Transfer-Encoding: chunked\r\n" {
			p.body = httputil.NewChunkedReader(p.in)
		}
		lines = append(lines, strings.ReplaceAll(strings.TrimSuffix(line, "\r\n"), p.site, "SITE"))
	}
}

// fields ignores the case and order of names, and the headers that describe a single hop.
func fields(lines []string) map[string][]string {
	all := map[string][]string{}
	for _, line := range lines {
		name, value, _ := strings.Cut(line, ":")
		name = strings.ToLower(name)
		if !slices.Contains([]string{"", "connection", "transfer-encoding", "proxy-status"}, name) {
			all[name] = append(all[name], strings.TrimSpace(value))
		}
	}
	return all
}

func (p *peer) expectHead(text string) {
	want, got := strings.Split(text, "\n"), p.head()
	if p.codesOnly && strings.HasPrefix(text, "HTTP/") {
		want[0], got[0] = strings.Fields(want[0])[1], strings.Fields(got[0])[1]
	}
	require.Equal(p.t, want[0], got[0])
	require.Equal(p.t, fields(want[1:]), fields(got[1:]))
}

// expectStatus reads a response head and checks only its code.
func (p *peer) expectStatus(code string) { require.Equal(p.t, code, strings.Fields(p.head()[0])[1]) }

// expect reads the next bytes of the body.
func (p *peer) expect(want string) {
	got := make([]byte, len(want))
	_, err := io.ReadFull(p.body, got)
	require.NoError(p.t, err)
	require.Equal(p.t, want, string(got))
}

// expectEnd reads the rest of the body, which ends with wantErr. With nil, it ends in the last chunk
// or, without chunks, in a normal close.
func (p *peer) expectEnd(want string, wantErr error) {
	got, err := io.ReadAll(p.body)
	require.ErrorIs(p.t, err, wantErr)
	require.Equal(p.t, want, string(got))
}
