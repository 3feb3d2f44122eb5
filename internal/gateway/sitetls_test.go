package gateway

import (
	"crypto/rsa"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

func TestSiteTLS_BadCertificateIs502AndEjectsNoExit(t *testing.T) {
	for want, present := range map[string]func(*tlsLab) *tls.Certificate{
		"unknown authority; add the authority to gateway.intercept.siteCA if you trust it": func(l *tlsLab) *tls.Certificate {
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
	t.Parallel()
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

func TestSiteTLS_SilentHTTP2ConnectionIsGivenUp(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.clientHTTP2 = true
		l.rawSite = func(c *tls.Conn) { silent(nil, c) }
		a := l.exits("a")[0]
		l.rawSite = nil
		l.start(a, l.exits("b")[0])
		start := time.Now()
		assert.Equal(t, "b", l.crawler(intercepted).get("/").exit)
		assert.Equal(t, 36*time.Second, time.Since(start))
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
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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

func TestSiteTLS_OffersOlderCipherSuitesLast(t *testing.T) {
	t.Parallel()
	key, err := rsa.GenerateKey(nil, 2048)
	require.NoError(t, err)
	older := []uint16{
		tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_CBC_SHA, tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256,
	}
	for _, suite := range append(older, tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA, tls.TLS_ECDHE_RSA_WITH_RC4_128_SHA) {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			leaf := certificates.Node{}.Sign(t, certificates.Request{Name: site, Key: key})
			l.opts.SiteRoots = leaf.Roots()
			l.certificate = func(_, _ string) (*tls.Certificate, error) { return leaf.Alone(), nil }
			l.siteTLS.MaxVersion = tls.VersionTLS12
			l.siteTLS.CipherSuites = []uint16{suite}
			l.siteTLS.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
				modern := slices.Index(hello.CipherSuites, tls.TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA)
				assert.NotContains(t, hello.CipherSuites[:modern], suite)
				return nil, nil
			}
			l.start(l.exits("a")...)
			served := l.crawler(intercepted).get("/").status == http.StatusOK
			assert.Equal(t, slices.Contains(older, suite), served, tls.CipherSuiteName(suite))
		})
	}
}

func TestSiteTLS_SessionDoesNotOutliveItsCertificate(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.omitIntermediate("http://ca.invalid/")
		l.start(l.exits("a")...)
		require.Equal(t, http.StatusOK, l.crawler(intercepted).get("/").status)
		advance(time.Hour + time.Minute)
		l.crawler(intercepted).get("/").assertRefused(t, http.StatusBadGateway, "has expired")
	})
}
