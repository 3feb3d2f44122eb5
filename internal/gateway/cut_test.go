package gateway

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/runport"
)

// A reset of a simulated socket is a mere close, as a reset beneath TLS is to Python. Package relay tests the resets.

const startOfBody = "the start of a body"

var framings = map[string]string{
	"length": "HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n" + startOfBody,
	"chunks": "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3e8\r\n" + startOfBody,
	"close":  "HTTP/1.1 200 OK\r\n\r\n" + startOfBody,
}

// download is a response over HTTPS, under a run, of which the client has read the start.
type download struct {
	*tlsLab
	exit   *testUpstream
	site   *tls.Conn
	body   io.Reader
	rest   *bufio.Reader // the connection, without regard to the framing
	endRun func()
}

func beginDownload(l *tlsLab, how carriage, start string) *download {
	d := &download{tlsLab: l}
	sites := make(chan *tls.Conn, 1)
	l.siteTLS.SessionTicketsDisabled = true
	l.handler = func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		_, _ = io.WriteString(conn, start)
		sites <- conn.(*tls.Conn)
	}
	d.exit = l.exits("a")[0]
	l.start(d.exit)
	attach := l.attachIntercepting
	if how != asIntercepted {
		attach = l.attach
		l.clientRoots = l.opts.SiteRoots
	}
	end := attach(new(runport.Port))
	d.endRun = func() { end() }

	c := l.client()
	c.send("CONNECT " + site + ":443 HTTP/1.1\r\n\r\n")
	_, err := http.ReadResponse(c.reader, &http.Request{Method: http.MethodHead})
	require.NoError(l.t, err)
	secure := tls.Client(c.Conn, &tls.Config{RootCAs: l.clientRoots, ServerName: site})
	require.NoError(l.t, secure.Handshake())
	advance(time.Second)
	_, err = io.WriteString(secure, "GET /large HTTP/1.1\r\nHost: "+site+"\r\n\r\n")
	require.NoError(l.t, err)

	d.rest = bufio.NewReader(secure)
	resp, err := http.ReadResponse(d.rest, nil)
	require.NoError(l.t, err)
	d.body = resp.Body
	_, err = io.ReadFull(d.body, make([]byte, len(startOfBody)))
	require.NoError(l.t, err)
	d.site = <-sites
	l.t.Cleanup(func() { _ = d.site.Close() })
	return d
}

func (d *download) killExit() {
	d.setReachable(d.exit, false)
	_ = d.site.NetConn().Close()
}

// assertBroken requires an error that even a client which does not check the framing reports.
func (d *download) assertBroken() {
	_, err := io.ReadAll(d.rest)
	alert, isAlert := errors.AsType[*net.OpError](err)
	assert.True(d.t, isAlert && alert.Op == "local error", "the connection has ended with %v", err)
}

func TestCut_BreaksTheClientsTLS(t *testing.T) {
	t.Parallel()
	for cause, row := range map[string]struct {
		cut            func(*download)
		needsIntercept bool
	}{
		"the exit dies":    {cut: (*download).killExit, needsIntercept: true},
		"a budget":         {cut: func(d *download) { d.spend(providerBudget("local")) }},
		"the idle timeout": {cut: func(*download) {}},
		"the run ends":     {cut: func(d *download) { d.endRun() }},
		"a shutdown": {cut: func(d *download) {
			d.stop()
			for range d.opts.Limits.ShutdownGrace / (100 * time.Millisecond) { // or a tunnel would seem to be idle
				_, _ = io.WriteString(d.site, "a")
				advance(100 * time.Millisecond)
			}
		}},
	} {
		for _, how := range []carriage{asIntercepted, inKeptTunnels} {
			if row.needsIntercept && how != asIntercepted {
				continue
			}
			for framing, start := range framings {
				t.Run(cause+"/"+string(how)+"/"+framing, func(t *testing.T) {
					simulateSockets(t, func(_ *testing.T, l *tlsLab) {
						d := beginDownload(l, how, start)
						row.cut(d)
						d.assertBroken()
					})
				})
			}
		}
	}
}

func TestCut_IncludesASiteThatHangsUpEarly(t *testing.T) {
	t.Parallel()
	for _, framing := range []string{"length", "chunks"} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			d := beginDownload(l, asIntercepted, framings[framing])
			require.NoError(t, d.site.Close())
			d.assertBroken()
		})
	}
}

func TestCut_SparesAResponseThatEndsWithItsConnection(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*download){
		"with close_notify":    func(d *download) { _ = d.site.Close() },
		"without close_notify": func(d *download) { _ = d.site.NetConn().Close() },
		"at an exit that has stopped listening": func(d *download) {
			d.setReachable(d.exit, false)
			_ = d.site.Close()
		},
	} {
		for _, how := range []carriage{asIntercepted, inKeptTunnels} {
			t.Run(name+"/"+string(how), func(t *testing.T) {
				simulateSockets(t, func(t *testing.T, l *tlsLab) {
					d := beginDownload(l, how, framings["close"])
					_, err := io.WriteString(d.site, "the end")
					require.NoError(t, err)
					end(d)
					advance(time.Hour) // a slow client
					rest, err := io.ReadAll(d.body)
					require.NoError(t, err)
					assert.Equal(t, "the end", string(rest))
				})
			})
		}
	}
}
