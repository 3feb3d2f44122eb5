package gateway

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

const (
	insecureRule = "{match: " + site + ", insecure: true}"
	insecureSite = `[{match: "*", robots: obey}, ` + insecureRule + `]`
)

// markedSerial is a serial number that a test can find in a certificate's DER.
var markedSerial = []byte{0x7f, 0xa5, 0xa5, 0xa5, 0xa5, 0xa5, 0xa5, 0xa5}

// selfSigned returns a certificate for the site, whose template edit has changed.
func selfSigned(t *testing.T, edit func(*x509.Certificate)) *tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(markedSerial), Subject: pkix.Name{CommonName: site},
		DNSNames: []string{site}, NotAfter: time.Now().Add(time.Hour),
	}
	edit(template)
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	leaf, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return &tls.Certificate{Certificate: [][]byte{slices.Clone(der)}, PrivateKey: key, Leaf: leaf}
}

func unchanged(*x509.Certificate) {}

// withSerialStart overwrites the first byte of c's serial number, as crypto/x509 would refuse to.
func withSerialStart(c *tls.Certificate, first byte) *tls.Certificate {
	der := c.Certificate[0]
	der[bytes.Index(der, markedSerial)] = first
	return c
}

func (l *tlsLab) present(c *tls.Certificate) {
	l.certificate = func(_, _ string) (*tls.Certificate, error) { return c, nil }
}

// relayedTunnelStatus asks for a tunnel to the site, and sends nothing in it.
func (l *tlsLab) relayedTunnelStatus() int {
	c := l.client()
	c.send("CONNECT " + site + ":443 HTTP/1.1\r\nHost: " + site + ":443\r\n\r\n")
	resp, err := http.ReadResponse(c.reader, &http.Request{Method: http.MethodHead})
	require.NoError(l.t, err)
	return resp.StatusCode
}

func TestInsecure_IsAdvisedForEachFaultAndKeepsRobotsInForce(t *testing.T) {
	t.Parallel()
	for fault, create := range map[string]func(*testing.T) *tls.Certificate{
		"is self-signed": func(t *testing.T) *tls.Certificate { return selfSigned(t, unchanged) },
		"has expired": func(t *testing.T) *tls.Certificate {
			return selfSigned(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) })
		},
		"is for another name": func(t *testing.T) *tls.Certificate {
			return selfSigned(t, func(c *x509.Certificate) { c.DNSNames = []string{"other.invalid"} })
		},
		"has only a Common Name": func(t *testing.T) *tls.Certificate {
			return selfSigned(t, func(c *x509.Certificate) { c.DNSNames = nil })
		},
		"is signed with SHA-1": func(t *testing.T) *tls.Certificate {
			c := selfSigned(t, unchanged)
			template := *c.Leaf
			template.SignatureAlgorithm = x509.ECDSAWithSHA1
			issuer := certificates.Node{}.Sign(t, certificates.Request{Name: "Root"})
			der, err := x509.CreateCertificate(rand.Reader, &template, issuer.Certificate, c.Leaf.PublicKey, issuer.Key)
			require.NoError(t, err)
			return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: c.PrivateKey}
		},
		"has a negative serial number": func(t *testing.T) *tls.Certificate {
			return withSerialStart(selfSigned(t, unchanged), 0x80)
		},
	} {
		t.Run(fault, func(t *testing.T) {
			simulateRobots(t, func(t *testing.T, l *robotsLab) {
				l.present(create(t))
				l.start(l.exits("a", "b")...)
				c := l.crawler(intercepted)
				got := c.get("/page")
				got.assertRefused(t, http.StatusBadGateway, "the site's certificate "+fault)
				assert.Contains(t, got.body, insecureRule)
				assert.Empty(t, l.visitsTo(""))

				l.editSites(insecureSite)
				assert.Equal(t, http.StatusOK, c.get("/page").status)
				c.get("/private").assertRefused(t, http.StatusForbidden, "disallows")
				assert.Empty(t, l.visitsTo("/private"))
			})
		})
	}
}

func TestInsecure_OpensAndClosesTheWayForRelayedTunnelsAtOnce(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.present(selfSigned(t, unchanged))
		l.start(l.exits("a")...)
		got, _ := l.timed(protocolConnect, site, "")
		got.assertRefused(t, http.StatusServiceUnavailable, insecureRule)
		assert.NotContains(t, got.header.Get("Proxy-Status"), "robots: ignore")

		l.editSites(insecureSite)
		assert.Equal(t, http.StatusOK, l.relayedTunnelStatus())
		assert.Len(t, l.fetches(), 1)

		l.editSites(obeyRobots)
		assert.Equal(t, http.StatusServiceUnavailable, l.relayedTunnelStatus())
	})
}

func TestInsecure_DoesNotFollowARedirectToAnotherHost(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(insecureSite)
		l.present(selfSigned(t, func(c *x509.Certificate) { c.DNSNames = []string{site, "other.invalid"} }))
		l.serveFile(func(w http.ResponseWriter, req *http.Request) {
			http.Redirect(w, req, "https://other.invalid/robots.txt", http.StatusFound)
		})
		l.start(l.exits("a")...)
		end := l.attach(&runport.Port{Issuer: l.opts.CA})

		const otherRule = "{match: other.invalid, insecure: true}"
		_, err := l.crawler(intercepted).Get("https://" + site + "/page")
		require.Error(t, err)
		assert.Len(t, l.visitsTo(""), 1)
		requests := end().Requests
		assert.Contains(t, requests[len(requests)-1].TLSError, otherRule)
	})
}

func TestInsecure_AppliesAtOnceBehindARedirect(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.present(selfSigned(t, unchanged))
		l.redirectTo("https://" + site + "/robots.txt")
		l.start(l.exits("a")...)
		got, _ := l.timed(protocolHTTP, site, "")
		got.assertRefused(t, http.StatusBadGateway, insecureRule)

		l.editSites(insecureSite)
		got, _ = l.timed(protocolHTTP, site, "")
		assert.Equal(t, http.StatusOK, got.status)
	})
}

func TestInsecure_KeepsTheRateAndRobotsWhileAnExitIsDown(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey, rate: 1/s}, ` + insecureRule + `]`)
		l.present(selfSigned(t, unchanged))
		exits := l.exits("a", "b")
		l.start(exits...)
		c := l.crawler(intercepted)
		c.countExits(2)
		exits[0].set(hangsUp)
		l.cutSiteConnections()
		l.reconfigure()
		assert.Equal(t, map[string]int{"b": 4}, c.countExits(4))
		c.get("/private").assertRefused(t, http.StatusForbidden, "disallows")

		visits := l.visitsTo("")
		require.Len(t, visits, 7)
		for i := 1; i < len(visits); i++ {
			assert.GreaterOrEqual(t, visits[i].at.Sub(visits[i-1].at), time.Second)
		}
	})
}

func TestInsecure_LeavesNoConnectionOrSessionOnceItIsRemoved(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		simulateTLS(t, func(t *testing.T, l *tlsLab) {
			l.clientHTTP2 = http2
			l.siteHTTP2 = http2
			l.useSites("[" + insecureRule + "]")
			l.present(selfSigned(t, unchanged))
			l.handler = func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, req.TLS.DidResume) }
			l.start(l.exits("a")...)
			c := l.crawler(intercepted)
			require.Equal(t, "false", c.get("/").body)
			require.Equal(t, "true", c.post("").body, "a POST opens a connection of its own")

			l.editSites("[]")
			c.get("/").assertRefused(t, http.StatusBadGateway, "is self-signed")
			c.post("").assertRefused(t, http.StatusBadGateway, "is self-signed")
		})
	}
}

func TestInsecure_RemovedDuringTheHandshakeSendsNothing(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.useSites("[" + insecureRule + "]")
		bad := selfSigned(t, unchanged)
		edited := make(chan struct{})
		l.certificate = func(_, _ string) (*tls.Certificate, error) {
			<-edited
			return bad, nil
		}
		l.handler = func(http.ResponseWriter, *http.Request) { t.Error("the site got a request") }
		l.start(l.exits("a")...)

		var request sync.WaitGroup
		request.Go(func() { l.crawler(intercepted).post("order").assertRefused(t, http.StatusBadGateway, "is self-signed") })
		synctest.Wait()
		l.editSites("[]")
		close(edited)
		request.Wait()
	})
}

func TestInsecure_RemovalRenewsARobotsFileThatAnExitMayHaveForged(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(insecureSite)
		l.serveRules("")
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		require.Equal(t, http.StatusOK, c.get("/private").status)
		l.serveRules(privateRules)

		l.editSites(insecureSite)
		require.Equal(t, http.StatusOK, c.get("/private").status, "an edit of other rules keeps the file")
		l.editSites(obeyRobots)
		c.get("/private").assertRefused(t, http.StatusForbidden, "disallows")
	})
}

func TestInsecure_TakesNoRobotsFileFromAnAddressThatAClientNames(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(insecureSite)
		var firstTarget atomic.Pointer[string]
		exit := l.upstream("a", httpProxy(func(_ *testUpstream, _ net.Conn, req *http.Request) {
			firstTarget.CompareAndSwap(nil, &req.Host)
		}))
		l.start(exit)
		c := l.rawTLS("203.0.113.7:443", site)
		c.send("GET /page HTTP/1.1\r\nHost: " + site + "\r\nConnection: close\r\n\r\n")
		_, _ = io.ReadAll(c.reader)
		assert.Equal(t, site+":443", *firstTarget.Load())
	})
}

func TestInsecure_HidesTheLoginInAPageThatTheExitHasForged(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.useSites("[" + insecureRule + "]")
		l.present(selfSigned(t, unchanged))
		l.handler = func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "ann:vendor-secret", http.StatusForbidden) }
		l.useList("http://ann:vendor-secret@" + l.exits("a")[0].addr)
		l.start()
		got := l.crawler(intercepted).get("/")
		assert.Equal(t, http.StatusForbidden, got.status)
		assert.NotContains(t, got.body, "vendor-secret")
	})
}

func TestSiteTLS_UnreadableCertificateIsNotCalledSomethingElse(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.useSites("[" + insecureRule + "]")
		l.present(withSerialStart(selfSigned(t, unchanged), 0xff)) // which is not minimally encoded
		l.start(l.exits("a")...)
		got := l.crawler(intercepted).get("/")
		got.assertRefused(t, http.StatusBadGateway, "a form or key that the gateway cannot use")
		assert.Contains(t, got.body, "--no-intercept")
	})
}

func TestSiteTLS_ClientCertificateGetsTheWholeRemedyAtOnce(t *testing.T) {
	t.Parallel()
	const rule = "{match: " + site + ", robots: ignore}"
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(version), func(t *testing.T) {
			simulateRobots(t, func(t *testing.T, l *robotsLab) {
				l.siteTLS.ClientAuth = tls.RequireAnyClientCert
				l.siteTLS.MaxVersion = version
				l.start(l.exits("a", "b")...)
				got := l.crawler(intercepted).get("/page")
				got.assertRefused(t, http.StatusBadGateway, "the site needs a client certificate")
				assert.Contains(t, got.body, "--no-intercept")
				assert.Contains(t, got.body, rule)

				got, _ = l.timed(protocolConnect, site, "")
				got.assertRefused(t, http.StatusServiceUnavailable, rule)
				assert.NotContains(t, got.header.Get("Proxy-Status"), "retry")
				l.editSites(`[{match: "*", robots: obey}, ` + rule + `]`)
				assert.Equal(t, http.StatusOK, l.relayedTunnelStatus())
			})
		})
	}
}

func TestSiteTLS_CutAfterAnOptionalRequestIsNoNeedForAClientCertificate(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.siteTLS.ClientAuth = tls.RequestClientCert
		l.siteTLS.MaxVersion = tls.VersionTLS12
		l.siteTLS.VerifyConnection = func(tls.ConnectionState) error {
			l.cutSiteConnections()
			return nil
		}
		l.start(l.exits("a")...)
		l.crawler(intercepted).get("/").assertRefused(t, http.StatusBadGateway, "broke off the TLS handshake")
	})
}

func TestSiteTLS_OptionalClientCertificateIsLeftOut(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.siteTLS.ClientAuth = tls.RequestClientCert
		l.start(l.exits("a")...)
		assert.Equal(t, http.StatusOK, l.crawler(intercepted).get("/").status)
	})
}
