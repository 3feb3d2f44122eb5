package gateway

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/gateway/runport"
)

const pageRequest = "GET / HTTP/1.1\r\nHost: " + site + "\r\n\r\n"

// busyClients fetch one page each, and call beBusy at a point where the gateway waits for them.
var busyClients = map[string]func(l *tlsLab, beBusy func()) (status int){
	"before its first byte": func(l *tlsLab, beBusy func()) int {
		c := l.client()
		beBusy()
		return c.request(protocolHTTP, site, "").status
	},
	"in the head of a request": func(l *tlsLab, beBusy func()) int {
		c := l.client()
		c.send("GET http://" + site + "/ HTTP/1.1\r\n")
		beBusy()
		return c.roundTrip("Host: " + site + "\r\n\r\n").status
	},
	"in the SOCKS5 handshake": func(l *tlsLab, beBusy func()) int {
		const offerNoLogin, connectToName, port80 = "\x05\x01\x00", "\x05\x01\x00\x03", "\x00\x50"
		const methodReplySize, connectReplySize = 2, 10
		c := l.client()
		c.send(offerNoLogin)
		_, err := c.reader.Discard(methodReplySize)
		require.NoError(l.t, err)
		beBusy()
		c.send(connectToName + string(rune(len(site))) + site + port80)
		_, err = c.reader.Discard(connectReplySize)
		require.NoError(l.t, err)
		return c.roundTrip(pageRequest).status
	},
	"before the TLS handshake": func(l *tlsLab, beBusy func()) int {
		c := l.rawTunnel(site + ":443")
		beBusy()
		c.Conn = tls.Client(c.Conn, &tls.Config{RootCAs: l.clientRoots, ServerName: site})
		c.reader.Reset(c.Conn)
		return c.roundTrip(pageRequest).status
	},
	"in the TLS handshake": func(l *tlsLab, beBusy func()) int {
		c := l.rawTunnel(site + ":443")
		c.Conn = tls.Client(c.Conn, &tls.Config{
			RootCAs: l.clientRoots, ServerName: site,
			VerifyConnection: func(tls.ConnectionState) error {
				beBusy()
				return nil
			},
		})
		require.NoError(l.t, c.Conn.(*tls.Conn).Handshake())
		c.reader.Reset(c.Conn)
		return c.roundTrip(pageRequest).status
	},
	"before the first request in a tunnel": func(l *tlsLab, beBusy func()) int {
		c := l.rawTLS(site+":443", site)
		beBusy()
		return c.roundTrip(pageRequest).status
	},
	"in the head of a request in a tunnel": func(l *tlsLab, beBusy func()) int {
		c := l.rawTLS(site+":443", site)
		c.send("GET / HTTP/1.1\r\n")
		beBusy()
		return c.roundTrip("Host: " + site + "\r\n\r\n").status
	},
	"before the preface of HTTP/2": func(l *tlsLab, beBusy func()) int {
		c := l.rawTLS(site+":443", site, http2.NextProtoTLS)
		beBusy()
		transport := &http.Transport{
			Protocols:      versions(true),
			DialTLSContext: func(context.Context, string, string) (net.Conn, error) { return c.Conn, nil },
		}
		conn, err := transport.NewClientConn(l.t.Context(), "https", site+":443")
		require.NoError(l.t, err)
		defer conn.Close()
		resp, err := conn.RoundTrip(l.crawler(noLogin).newRequest(http.MethodGet, "/", nil))
		require.NoError(l.t, err)
		defer resp.Body.Close()
		require.Equal(l.t, 2, resp.ProtoMajor)
		return resp.StatusCode
	},
}

// simulateRun runs test against the port of a run that intercepts.
func simulateRun(t *testing.T, test func(*testing.T, *tlsLab)) {
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a")...)
		l.attachIntercepting(new(runport.Port))
		test(t, l)
	})
}

func TestBusyClient_OfARunGetsItsPage(t *testing.T) {
	t.Parallel()
	for name, fetch := range busyClients {
		t.Run(name, func(t *testing.T) {
			simulateRun(t, func(t *testing.T, l *tlsLab) {
				assert.Equal(t, http.StatusOK, fetch(l, func() { advance(l.opts.Limits.IdleTimeout - time.Second) }))
			})
		})
	}
}

func TestBusyClient_OfARunGetsItsPageAcrossAReloadAndAHandOver(t *testing.T) {
	t.Parallel()
	for name, fetch := range busyClients {
		t.Run(name, func(t *testing.T) {
			simulateRun(t, func(t *testing.T, l *tlsLab) {
				assert.Equal(t, http.StatusOK, fetch(l, func() {
					advance(time.Minute)
					l.Reconfigure(l.opts.Settings)
					l.HandOver()
					advance(time.Minute)
				}))
			})
		})
	}
}

// openSilentConnections leaves one connection at each point where the gateway waits for a client, except in SOCKS5.
func (l *tlsLab) openSilentConnections() (count float64) {
	l.client()
	l.client().send("GET ")
	l.rawTunnel(site + ":443")
	l.rawTunnel(site + ":443").send("\x16")
	l.rawTLS(site+":443", site)
	l.rawTLS(site+":443", site, http2.NextProtoTLS)
	return 6
}

func TestSilentClient_OfARunIsClosedAtTheIdleTimeout(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a")...)
		end := l.attachIntercepting(new(runport.Port))
		count := l.openSilentConnections()
		advance(l.opts.Limits.IdleTimeout - time.Second)
		assert.InDelta(t, count, testutil.ToFloat64(l.metrics.connections), 0)
		advance(3 * time.Second)
		assert.Zero(t, l.connections())
		assert.Contains(t, fmt.Sprint(end().Rejections), "raise gateway.idleTimeout, because the handshake has timed out:3")
	})
}

func TestSilentClient_OfAnotherPortIsClosedAtTheHeaderTimeout(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a")...)
		l.openSilentConnections()
		advance(l.opts.Limits.HeaderTimeout + 2*time.Second)
		assert.Zero(t, l.connections())
	})
}

func TestSilentClient_DoesNotDelayTheEndOfItsRun(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a")...)
		end := l.attachIntercepting(new(runport.Port))
		l.openSilentConnections()
		advance(time.Minute)

		start := time.Now()
		assert.Empty(t, end().Rejections)
		assert.Less(t, time.Since(start), time.Second)
		advance(time.Second)
		assert.Zero(t, l.connections())
	})
}

func TestSilentClient_OfARunDoesNotDelayAShutdown(t *testing.T) {
	t.Parallel()
	simulateRun(t, func(t *testing.T, l *tlsLab) {
		l.openSilentConnections()
		advance(time.Minute)
		l.stop()
		advance(3 * time.Second)
		assert.True(t, l.hasStopped())
	})
}

func TestSilentTunnel_OfARunMakesRoomAfterTheHeaderTimeout(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]func(*Limits){
		"maxConnections":         func(l *Limits) { l.MaxConnections = 1 },
		"maxConnectionsPerToken": func(l *Limits) { l.MaxConnectionsPerToken = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				limit(&l.opts.Limits)
				l.start(l.exits("a")...)
				end := l.attachIntercepting(new(runport.Port))
				silent := l.rawTunnel(site + ":443")
				advance(l.opts.Limits.HeaderTimeout / 2)
				assert.NotEqual(t, http.StatusOK, l.request(protocolHTTP, site, "").status)

				advance(l.opts.Limits.HeaderTimeout)
				assert.Equal(t, http.StatusOK, l.request(protocolHTTP, site, "").status)
				_, err := silent.reader.ReadByte()
				require.ErrorIs(t, err, io.EOF)
				assert.Contains(t, fmt.Sprint(end().Rejections), "the handshake has timed out")
			})
		})
	}
}
