package gateway

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

func TestSiteTLS_BadCertificateIs502AndEjectsNoExit(t *testing.T) {
	for want, present := range map[string]func(*tlsLab) *tls.Certificate{
		"unknown authority; if you trust it, add it to gateway.intercept.siteCA": func(l *tlsLab) *tls.Certificate {
			c, _ := l.opts.CA.Certificate(site) // not even the gateway's own CA is trusted
			return c
		},
		"is for another name": func(l *tlsLab) *tls.Certificate {
			c, _ := l.publicCA.Certificate("other.invalid")
			return c
		},
		"has expired": func(l *tlsLab) *tls.Certificate {
			return &certificates.New(l.t, -time.Hour).Server().Certificates[0]
		},
	} {
		t.Run(want, func(t *testing.T) {
			l := withTLS(newLab(t))
			bad := present(l)
			l.certificate = func(_, _ string) (*tls.Certificate, error) { return bad, nil }
			l.handler = func(http.ResponseWriter, *http.Request) { t.Error("the site got a request") }
			l.start(l.exits("a", "b")...)
			c := l.crawler(intercepted)
			for range 2 * failureThreshold {
				c.get("/").assertRefused(t, http.StatusBadGateway, want)
			}
			c.post("order").assertRefused(t, http.StatusBadGateway, "error=tls_certificate_error")
			assert.Empty(t, l.ejected())
		})
	}
}

func TestSiteTLS_BadCertificateThroughOneExitLosesNothing(t *testing.T) {
	l := withTLS(newLab(t))
	l.certificate = func(exit, name string) (*tls.Certificate, error) {
		if exit == "a" {
			name = "portal.invalid"
		}
		return l.publicCA.Certificate(name)
	}
	l.start(l.exits("a", "b")...)
	assert.Equal(t, map[string]int{"b": 10}, l.crawler(intercepted).countExits(10))
	assert.NotContains(t, l.logs.String(), "avoiding")
	assert.Empty(t, l.ejected())
}

func TestSiteTLS_FailsOverBeforeTheRequestIsSent(t *testing.T) {
	opensTunnel := func(then behaviour) behaviour {
		return httpProxy(func(u *testUpstream, c net.Conn, _ *http.Request) {
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
			then(u, c)
		})
	}
	for name, c := range map[string]struct {
		exit   behaviour
		status int
		alone  string // the failure without another exit
	}{
		"down":          {nil, 502, "refused the connection"},
		"frozen":        {silent, 504, "does not respond"},
		"login refused": {requiresLogin(login{"a", "b"}), 502, "refused the gateway's login"},
		"no tunnel":     {respondsStatus(503), 502, "did not connect to the target"},
		"empty tunnel":  {opensTunnel(func(*testUpstream, net.Conn) {}), 502, "broke off the TLS handshake"},
		"silent tunnel": {opensTunnel(silent), 504, "did not complete the TLS handshake"},
		"no TLS": {opensTunnel(func(u *testUpstream, c net.Conn) {
			go silent(u, c)
			_, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n")
			<-time.After(time.Second)
		}), 502, "does not use TLS"},
	} {
		t.Run(name, func(t *testing.T) {
			simulateTLS(t, func(t *testing.T, l *tlsLab) {
				broken := l.upstream("a", c.exit)
				l.start(broken, l.exits("b")[0])
				client := l.crawler(intercepted)
				assert.Equal(t, "order", client.post("order").body)
				assert.Equal(t, map[string]int{"b": 12}, client.countExits(12))
				assert.Regexp(t, "ejected|ejecting|avoiding", l.logs.String())
				l.setFleet(broken)
				client.get("/").assertRefused(t, c.status, c.alone)
			})
		})
	}
}

func TestSiteTLS_NeverRepeatsAPostThatWasSent(t *testing.T) {
	eachVersion(t, func(t *testing.T, l *tlsLab) {
		var orders atomic.Int32
		l.handler = func(_ http.ResponseWriter, req *http.Request) {
			if req.Method == http.MethodPost {
				orders.Add(1)
				l.cutSiteConnections()
			}
		}
		l.start(l.exits("a", "b")...)
		c := l.crawler(intercepted)
		c.countExits(2)
		for _, body := range []string{"order", ""} {
			c.post(body).assertRefused(t, http.StatusBadGateway, "no valid response")
		}
		assert.EqualValues(t, 2, orders.Load())
	})
}

// framingSite is an HTTP/2 site that calls greet for each connection, and answer for each request.
func framingSite(greet func(*http2.Framer), answer func(f *http2.Framer, stream uint32)) func(*tls.Conn) {
	return func(c *tls.Conn) {
		_, _ = io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
		f := http2.NewFramer(c, c)
		_ = f.WriteSettings()
		greet(f)
		for {
			frame, err := f.ReadFrame()
			if err != nil {
				return
			}
			if frame.Header().Type == http2.FrameHeaders {
				answer(f, frame.Header().StreamID)
			}
		}
	}
}

func TestSiteTLS_SiteThatRejectsStreamsGetsNoFlood(t *testing.T) {
	nothing := func(*http2.Framer) {}
	goAway := func(f *http2.Framer) { _ = f.WriteGoAway(0, http2.ErrCodeNo, nil) }
	for name, c := range map[string]struct {
		greet func(*http2.Framer)
		code  http2.ErrCode
	}{
		"protocol error": {nothing, http2.ErrCodeProtocol},
		"refused stream": {nothing, http2.ErrCodeRefusedStream},
		"GOAWAY":         {goAway, http2.ErrCodeRefusedStream},
	} {
		for method, limit := range map[string]int{http.MethodPost: 1, http.MethodGet: 2} {
			t.Run(name+" "+method, func(t *testing.T) {
				l := withTLS(newLab(t))
				var requests atomic.Int32
				l.rawSite = framingSite(c.greet, func(f *http2.Framer, stream uint32) {
					requests.Add(1)
					_ = f.WriteRSTStream(stream, c.code)
				})
				l.start(l.exits("a")...)
				client := l.crawler(intercepted)
				client.do(client.newRequest(method, "/", nil)).assertRefused(t, http.StatusBadGateway, "no valid response")
				assert.LessOrEqual(t, int(requests.Load()), limit)
				assert.LessOrEqual(t, l.siteConnections(), 4)
			})
		}
	}
}

func TestSiteTLS_SilentHTTP2ConnectionIsGivenUp(t *testing.T) {
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.rawSite = func(c *tls.Conn) { silent(nil, c) }
		a := l.exits("a")[0]
		l.rawSite = nil
		l.start(a, l.exits("b")[0])
		start := time.Now()
		assert.Equal(t, "b", l.crawler(intercepted).get("/").exit)
		assert.Equal(t, l.opts.Limits.AttemptTimeout*3/2, time.Since(start))
	})
}

func TestSiteTLS_SaysThatTheSiteWantsAClientCertificate(t *testing.T) {
	l := withTLS(newLab(t))
	l.siteTLS.ClientAuth = tls.RequireAnyClientCert
	l.start(l.exits("a")...)
	l.crawler(intercepted).get("/").assertRefused(t, http.StatusBadGateway, "client certificate")
}

func TestSiteTLS_ConnectionClosedUnderARequestKeepsTheExit(t *testing.T) {
	eachVersion(t, func(t *testing.T, l *tlsLab) {
		var requests atomic.Int32
		l.handler = func(http.ResponseWriter, *http.Request) {
			if requests.Add(1) == 3 {
				l.cutSiteConnections()
			}
		}
		l.start(l.exits("a", "b")...)
		assert.Len(t, l.crawler("http://session-ann,tls-intercept:x@").countExits(4), 1)
	})
}

func TestSiteTLS_SharesNoConnectionOrSessionBetweenTokens(t *testing.T) {
	eachVersion(t, func(t *testing.T, l *tlsLab) {
		l.limitTokens(0)
		l.handler = func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, req.TLS.DidResume) }
		l.start(l.exits("a")...)
		for _, token := range []string{"one", "two", "one", "two"} {
			c := l.crawler("http://tls-intercept:secret-" + token + "@")
			assert.Equal(t, "false", c.get("/").body)
		}
		assert.Equal(t, 2, l.siteConnections(), "one for each token, whatever its tunnel")
		assert.Equal(t, "true", l.crawler("http://tls-intercept:secret-one@").post("").body)
	})
}

func TestSiteTLS_MaxTunnelAgeRenewsConnectionsThroughAListEntry(t *testing.T) {
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.opts.Limits.MaxTunnelAge = 10 * time.Second
		vendor := l.exits("a")[0]
		l.useList(vendor.addr)
		l.start()
		c := l.crawler(intercepted)
		for range 25 {
			require.Equal(t, http.StatusOK, c.get("/").status)
			advance(time.Second)
		}
		assert.Equal(t, 3, l.siteConnections())
		assert.EqualValues(t, 1, vendor.open.Load())
	})
}

func TestSiteTLS_FrozenExitLosesNoRequestOnAReusedConnection(t *testing.T) {
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		var frozen atomic.Bool
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			if frozen.Load() && w.Header().Get("X-Exit") == "a" {
				<-req.Context().Done()
			}
		}
		exits := l.exits("a", "b")
		l.start(exits...)
		c := l.crawler(intercepted)
		c.countExits(2)
		frozen.Store(true)
		exits[0].set(silent)
		assert.Equal(t, map[string]int{"b": 4}, c.countExits(4))
		assert.Equal(t, []string{"a"}, l.ejected())
	})
}

func TestSiteTLS_PassesOnPagesThatLookLikeAProxys(t *testing.T) {
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.handler = func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Squid-Error", "ERR_ACCESS_DENIED 0")
			w.Header().Set("Proxy-Status", `egressfleet; next-hop="default/b"`)
			w.WriteHeader(http.StatusProxyAuthRequired)
		}
		l.start(l.exits("a", "b")...)
		got := l.crawler(intercepted).get("/")
		assert.Equal(t, http.StatusProxyAuthRequired, got.status)
		assert.Equal(t, []string{`egressfleet; next-hop="default/a"; exit-ip="203.0.113.101"`}, got.header["Proxy-Status"])
	})
}

func TestSiteTLS_VerifiesTheSiteOfATunnelToAnAddress(t *testing.T) {
	const address = "203.0.113.9"
	for _, asked := range []string{address, site} {
		for _, presented := range []string{address, site, "other.invalid"} {
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				l.certificate = func(_, _ string) (*tls.Certificate, error) { return l.publicCA.Certificate(presented) }
				l.start(l.exits("a")...)
				got := l.rawTLS(address+":443", asked).roundTrip("GET / HTTP/1.1\r\nHost: " + asked + "\r\n\r\n")
				if presented == asked {
					assert.Equal(t, http.StatusOK, got.status)
				} else {
					got.assertRefused(t, http.StatusBadGateway, "is for another name")
				}
			})
		}
	}
}
