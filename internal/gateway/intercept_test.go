package gateway

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

func (l *lab) requestCount(p protocol, r proxyerr.Result) int {
	return int(testutil.ToFloat64(l.metrics.requests.WithLabelValues(string(p), string(r))))
}

func TestIntercept_RotatesEachRequestOfOneTunnel(t *testing.T) {
	for p, proxy := range map[protocol]string{protocolConnect: intercepted, protocolSOCKS: "socks5://tls-intercept:x@"} {
		t.Run(string(p), func(t *testing.T) {
			eachVersion(t, func(t *testing.T, l *tlsLab) {
				l.handler = func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, req.ProtoMajor == 2) }
				l.start(l.exits("a", "b", "c")...)
				c := l.crawler(proxy)
				require.Equal(t, map[string]int{"a": 4, "b": 4, "c": 4}, c.countExits(12))
				assert.Equal(t, 1, l.requestCount(p, proxyerr.ResultOK), "tunnels")
				assert.Equal(t, 12, l.requestCount(protocolIntercepted, proxyerr.ResultOK))
				assert.EqualValues(t, 12, l.Statistics(everything).Total.Requests)

				got := c.get("/")
				assert.Equal(t, `egressfleet; next-hop="default/a"; exit-ip="203.0.113.101"`, got.header.Get("Proxy-Status"))
				assert.Equal(t, fmt.Sprint(l.clientHTTP2 && l.siteHTTP2), got.body)
				resp := c.open(c.newRequest(http.MethodGet, "/", nil))
				assert.Equal(t, l.clientHTTP2, resp.ProtoMajor == 2)
			})
		})
	}
}

func TestIntercept_StickyIDKeepsItsExit(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a", "b", "c")...)
		require.Len(t, l.crawler("http://session-ann,tls-intercept:x@").countExits(6), 1)
	})
}

func TestIntercept_OtherTunnelsStayEndToEnd(t *testing.T) {
	l := withTLS(newLab(t))
	l.start(l.exits("a", "b")...)
	l.clientRoots = l.opts.SiteRoots
	require.Equal(t, map[string]int{"a": 4}, l.crawler("http://crawler:x@").countExits(4))
}

func TestIntercept_IsRefusedWithoutACA(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.start(l.upstream("a", working))
		l.request(p, site, "tls-intercept:x").assertRefused(t, http.StatusBadRequest, "gateway.intercept.certificate")
		assert.Equal(t, "a", l.request(p, site, "session-tls-intercept").exit, "a sticky id of 0.2.0")
	})
}

func TestIntercept_MisspeltWordIsRefused(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.start(l.member("shop", "a"))
		for name, status := range map[string]int{
			"tls_intercept": 400, "TLS-Intercept": 400, "tlsintercept": 400, "pool-shop,tls-intercept=1": 400,
			"session-1-tls-intercept": 400, "session-1%2Ctls-intercept": 400, "pool-shop-tls-intercept": 503,
		} {
			l.request(protocolConnect, site, name).assertRefused(t, status, "as in pool-NAME,tls-intercept")
		}
		require.Error(t, l.request(protocolSOCKS, site, "TLS-intercept").socksErr)
		assert.Equal(t, "a", l.request(protocolHTTP, site, "pool-shop, tls-intercept").exit)
	})
}

func TestIntercept_ConstrainedCARefusesOtherSites(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.opts.CA, l.clientRoots = l.newCA(site)
		l.start(l.exits("a")...)
		l.client().connect("other.invalid:443").assertRefused(t, http.StatusForbidden, "name constraints")
		assert.Equal(t, "a", l.crawler(intercepted).get("/").exit)

		c := l.rawTunnel("203.0.113.9:443")
		require.Error(t, tls.Client(c, &tls.Config{RootCAs: l.clientRoots, ServerName: "other.invalid"}).Handshake())
		synctest.Wait()
		assert.Equal(t, 2, l.requestCount(protocolConnect, proxyerr.ResultForbidden))
	})
}

func TestIntercept_RequestCannotLeaveItsTunnelsSite(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		a := l.exits("a")[0]
		l.start(a)
		l.client().connect("10.0.0.1:443").assertRefused(t, http.StatusForbidden, "private address")
		for _, head := range []string{
			"GET / HTTP/1.1\r\nHost: 10.0.0.1", "GET / HTTP/1.1\r\nHost: other.invalid",
			"GET https://10.0.0.1/ HTTP/1.1\r\nHost: " + site, "GET http://localhost/ HTTP/1.0",
		} {
			for _, c := range []*client{l.rawTLS(site+":443", site), l.rawTunnel(site + ":80")} {
				c.roundTrip(head+"\r\n\r\n").assertRefused(t, http.StatusMisdirectedRequest, "another host")
			}
		}
		l.rawTLS(site+":443", site).roundTrip("CONNECT 10.0.0.1:22 HTTP/1.1\r\nHost: "+site+"\r\n\r\n").
			assertRefused(t, http.StatusBadRequest, "cannot carry CONNECT")
		for _, c := range []*client{l.rawTLS("203.0.113.9:443", "localhost"), l.rawTunnel("203.0.113.9:80")} {
			c.roundTrip("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").assertRefused(t, http.StatusForbidden, "private address")
		}
		require.Empty(t, a.received())

		got := l.rawTLS(site+":443", site).roundTrip("GET / HTTP/1.1\r\nHost: SHOP.invalid.:22\r\n\r\n")
		require.Equal(t, http.StatusOK, got.status)
		assert.Equal(t, site+":443", a.received()[0].RequestURI, "the port is the tunnel's")
	})
}

func TestIntercept_TunnelToAnAddressServesTheNamedSite(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		a := l.exits("a")[0]
		l.start(a)
		got := l.rawTLS("203.0.113.9:443", site).roundTrip("GET / HTTP/1.1\r\nHost: " + site + "\r\n\r\n")
		require.Equal(t, http.StatusOK, got.status)
		assert.Equal(t, "203.0.113.9:443", a.received()[0].RequestURI)
		assert.Equal(t, site, l.Statistics(everything).Sites[0].Name)
	})
}

func TestIntercept_ServesHTTPWithoutTLS(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		exits := l.exits("a", "b")
		l.start(exits...)
		c := l.rawTunnel(site + ":80")
		for _, u := range exits {
			require.Equal(t, u.Metadata.Name, c.roundTrip("GET //a%2f?b HTTP/1.1\r\nHost: "+site+"\r\n\r\n").exit)
			assert.Equal(t, "http://"+site+"//a%2f?b", u.received()[0].RequestURI)
		}
	})
}

func TestIntercept_RefusesOtherProtocols(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sent   string
		status int
	}{
		"SSH":                 {"SSH-2.0-OpenSSH_9.2 Debian\r\n", http.StatusBadRequest},
		"binary":              {"\x00\x00\x00\x08", http.StatusBadRequest},
		"HTTP/2 without ALPN": {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", http.StatusBadRequest},
		"unfinished request":  {"GET /", http.StatusRequestTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			simulateTLS(t, func(t *testing.T, l *tlsLab) {
				l.start(l.exits("a")...)
				for _, open := range []func() *client{
					func() *client { return l.rawTunnel(site + ":22") }, func() *client { return l.rawTLS(site+":993", site) },
				} {
					tunnel := open()
					tunnel.roundTrip(c.sent).assertRefused(t, c.status, "remove tls-intercept")
					assert.Empty(t, tunnel.rest())
				}
				advance(time.Second)
				assert.Zero(t, l.connections())
			})
		})
	}
}

// The client may be late with its handshake, and would take any text for a broken TLS record.
func TestIntercept_ClosesSilentTunnelWithoutPlainText(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*tlsLab){
		"timeout":  func(l *tlsLab) { advance(l.opts.Limits.HeaderTimeout) },
		"shutdown": func(l *tlsLab) { l.stop() },
	} {
		t.Run(name, func(t *testing.T) {
			simulateTLS(t, func(t *testing.T, l *tlsLab) {
				l.opts.AccessLog = true
				l.start(l.exits("a")...)
				tunnel := l.rawTunnel(site + ":443")
				end(l)
				assert.Empty(t, tunnel.rest())
				advance(time.Second)
				assert.Zero(t, l.connections())
				assert.Contains(t, l.logs.String(), "error=http_request_error")
			})
		})
	}
}

func TestIntercept_TellsSilentTLSClientOfTheTimeout(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a")...)
		tunnel := l.rawTLS(site+":993", site)
		tunnel.roundTrip("").assertRefused(t, http.StatusRequestTimeout, "remove tls-intercept")
	})
}

func TestIntercept_LogsNoContent(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: moves megabytes")
	}
	eachVersion(t, func(t *testing.T, l *tlsLab) {
		l.opts.AccessLog = true
		l.useTokens("one: scopes: [gateway]")
		l.start(l.exits("a")...)
		c := l.crawler("http://tls-intercept:secret-one@")
		req := c.newRequest(http.MethodPost, "/secret?secret", strings.NewReader("secret"))
		req.Header.Set("Cookie", "secret")
		require.Equal(t, "secret", c.do(req).body)
		confused := l.rawTLS(site+":443", site, "h2")
		confused.send("GET /secret/secret/secret HTTP/1.1\r\n\r\n")
		confused.rest()
		l.stop()
		<-l.stopped
		assert.Contains(t, l.logs.String(), "protocol=intercepted")
		assert.NotContains(t, l.logs.String(), "secret")
	})
}

func TestIntercept_AppliesSiteRules(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.useSites(`[{match: "*", rate: 2, backoff: site}]`)
		start, arrivals := time.Now(), make(chan time.Duration, 4)
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			arrivals <- time.Since(start)
			if req.URL.Path == "/limit" {
				w.Header().Set("Retry-After", "7")
				w.WriteHeader(http.StatusTooManyRequests)
			}
		}
		l.start(l.exits("a", "b")...)
		c := l.crawler(intercepted)
		for _, path := range []string{"/", "/limit", "/"} {
			c.get(path)
		}
		assert.Equal(t, []time.Duration{0, 500 * time.Millisecond, 7500 * time.Millisecond},
			[]time.Duration{<-arrivals, <-arrivals, <-arrivals})
	})
}

func TestIntercept_BansARefusedExit(t *testing.T) {
	t.Parallel()
	for retry, wantRefused := range map[bool]int{true: 0, false: refusalsToInvestigate} {
		simulateTLS(t, func(t *testing.T, l *tlsLab) {
			l.useSites(fmt.Sprintf(`[{match: "*", banStatus: [403], retryBanned: %t}]`, retry))
			l.handler = func(w http.ResponseWriter, _ *http.Request) {
				if w.Header().Get("X-Exit") == "a" {
					w.WriteHeader(http.StatusForbidden)
				}
			}
			exits := l.exits("a", "b", "c")
			l.start(exits...)
			c, refused := l.crawler(intercepted), 0
			for range 30 {
				if c.get("/").status != http.StatusOK {
					refused++
				}
				advance(time.Millisecond)
			}
			assert.Equal(t, wantRefused, refused)
			assert.Equal(t, []string{"a"}, l.banned(exits))
			for _, req := range exits[0].received() {
				assert.Equal(t, http.MethodConnect, req.Method, "the gateway's own requests use TLS too")
			}
		})
	}
}

func TestIntercept_ResponseOutlivesItsExitsPlaceInTheFleet(t *testing.T) {
	eachVersion(t, func(t *testing.T, l *tlsLab) {
		next := make(chan struct{})
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path == "/events" {
				w.Header().Set("Content-Type", "text/event-stream")
				fmt.Fprintln(w, "first")
				_ = http.NewResponseController(w).Flush()
				<-next
				fmt.Fprintln(w, "second")
			}
		}
		exits := l.exits("a", "b")
		l.start(exits...)
		c := l.crawler(intercepted)
		events := bufio.NewScanner(c.open(c.newRequest(http.MethodGet, "/events", nil)).Body)
		require.True(t, events.Scan())
		l.setFleet(exits[1])
		assert.Equal(t, map[string]int{"b": 4}, c.countExits(4))
		l.stop()
		close(next)
		require.True(t, events.Scan())
		assert.Equal(t, "second", events.Text())
	})
}

func TestIntercept_StreamsBothWaysWithTrailers(t *testing.T) {
	eachVersion(t, func(t *testing.T, l *tlsLab) {
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			control := http.NewResponseController(w)
			_ = control.EnableFullDuplex()
			w.Header().Set("Trailer", "Sum")
			for lines := bufio.NewScanner(req.Body); lines.Scan(); {
				fmt.Fprintln(w, lines.Text())
				_ = control.Flush()
			}
			w.Header().Set("Sum", req.Trailer.Get("Sum"))
		}
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		body, upload := io.Pipe()
		req := c.newRequest(http.MethodPost, "/", body)
		req.Trailer = http.Header{"Sum": {"7"}}
		go fmt.Fprintln(upload, "one")
		resp := c.open(req)
		lines := bufio.NewScanner(resp.Body)
		require.True(t, lines.Scan(), "the response begins before the request ends")
		require.NoError(t, upload.Close())
		require.False(t, lines.Scan())
		require.NoError(t, lines.Err())
		assert.Equal(t, "7", resp.Trailer.Get("Sum"))
	})
}

func TestIntercept_KeepsTrailersAfterAKnownLength(t *testing.T) {
	l := withTLS(newLab(t))
	l.requireHTTP2()
	l.handler = func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "Sum")
		w.Header().Set("Content-Length", "4")
		fmt.Fprint(w, "page")
		w.Header().Set("Sum", "7")
	}
	l.start(l.exits("a")...)
	c := l.crawler(intercepted)
	resp := c.open(c.newRequest(http.MethodGet, "/", nil))
	_, err := io.Copy(io.Discard, resp.Body)
	require.NoError(t, err)
	assert.Equal(t, "7", resp.Trailer.Get("Sum"))
}

func TestIntercept_KeepsThePathByteForByte(t *testing.T) {
	eachVersion(t, func(t *testing.T, l *tlsLab) {
		l.handler = func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, "\n", req.Host, req.RequestURI) }
		l.start(l.exits("a")...)
		c := l.rawTLS(site+":443", site)
		for _, path := range []string{"//a/../b", "/a%2fb|c?d=%zz;e", "/?", "/go?to=https://other.invalid/x"} {
			assert.Equal(t, site+path, c.roundTrip("GET "+path+" HTTP/1.1\r\nHost: "+site+"\r\n\r\n").body)
		}
	})
}

func TestIntercept_RelaysWebSockets(t *testing.T) {
	l := withTLS(newLab(t))
	l.siteHTTP2 = true
	l.clientHTTP2 = true
	l.handler = func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("Upgrade") == "" {
			return
		}
		conn, rw, err := http.NewResponseController(w).Hijack()
		if assert.NoError(t, err) {
			defer conn.Close()
			fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			_, _ = io.Copy(conn, rw)
		}
	}
	l.start(l.exits("a")...)
	require.Equal(t, http.StatusOK, l.crawler(intercepted).get("/").status, "leaves an HTTP/2 connection")
	c := l.rawTLS(site+":443", site)
	got := c.roundTrip("GET / HTTP/1.1\r\nHost: " + site + "\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	require.Equal(t, http.StatusSwitchingProtocols, got.status)
	assert.Contains(t, got.header.Get("Proxy-Status"), "default/a")
	assert.True(t, c.echoes())
}

func TestIntercept_ClientThatReadsOnlyAfterItsUploadGetsAnEarlyRefusal(t *testing.T) {
	l := withTLS(newLab(t))
	l.requireHTTP2()
	l.handler = func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusRequestEntityTooLarge) }
	l.start(l.exits("a")...)
	c := l.rawTLS(site+":443", site)
	const size = 32 << 20 // more than the buffers on the way
	_, err := fmt.Fprintf(c, "POST / HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s", site, size, make([]byte, size))
	require.NoError(t, err)
	assert.Equal(t, "HTTP/1.1 413 Request Entity Too Large\r", c.line())
}

func TestIntercept_HTTP2ClientGetsNoLengthWith204(t *testing.T) {
	l := withTLS(newLab(t))
	l.clientHTTP2 = true
	l.handler = func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["content-length"] = []string{"5"}
		w.WriteHeader(http.StatusNoContent)
	}
	l.start(l.exits("a")...)
	assert.NotContains(t, l.crawler(intercepted).get("/").header, "Content-Length")
}

func TestIntercept_CutResponseIsAnError(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: moves megabytes")
	}
	eachVersion(t, func(t *testing.T, l *tlsLab) {
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			fmt.Fprint(w, "part")
			_ = http.NewResponseController(w).Flush()
			<-req.Context().Done()
		}
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		resp := c.open(c.newRequest(http.MethodGet, "/", nil))
		l.cutSiteConnections()
		_, err := io.ReadAll(resp.Body)
		require.Error(t, err)
	})
}

func TestIntercept_SilentSiteGets504(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		simulateTLS(t, func(t *testing.T, l *tlsLab) {
			l.clientHTTP2 = http2
			l.handler = func(_ http.ResponseWriter, req *http.Request) { <-req.Context().Done() }
			l.start(l.exits("a")...)
			l.crawler(intercepted).get("/").assertRefused(t, http.StatusGatewayTimeout, "did not respond in time")
		})
	}
}

func TestIntercept_RevocationEndsTheTunnel(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		simulateTLS(t, func(t *testing.T, l *tlsLab) {
			l.clientHTTP2 = http2
			rewrite := l.limitTokens(0)
			l.start(l.exits("a")...)
			require.Equal(t, "a", l.crawler("http://tls-intercept:secret-one@").get("/").exit)
			l.rawTunnel(site + ":443")
			require.Equal(t, 2, l.connections())
			rewrite("two: scopes: [gateway]")
			advance(3 * maintenanceInterval)
			require.Zero(t, l.connections())
		})
	}
}

func TestIntercept_ConnectionHoldsASlotUntilItIsIdle(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		simulateTLS(t, func(t *testing.T, l *tlsLab) {
			l.clientHTTP2 = http2
			l.limitTokens(1)
			release := make(chan struct{})
			l.handler = func(w http.ResponseWriter, _ *http.Request) { _ = http.NewResponseController(w).Flush(); <-release }
			l.start(l.exits("a")...)
			c := l.crawler("http://tls-intercept:secret-one@")
			resp := c.open(c.newRequest(http.MethodGet, "/", nil))
			l.assertAtLimit(tokenOne)
			close(release)
			_, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			synctest.Wait()
			assert.Equal(t, "a", l.request(protocolHTTP, site, tokenOne).exit)
			assert.Zero(t, l.connections())
		})
	}
}

func TestIntercept_ConnectionHoldsASlotBeforeItsFirstRequest(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(_ *testing.T, l *tlsLab) {
		l.limitTokens(1)
		l.start(l.exits("a")...)
		go l.rawTLS(site+":443", site, "h2").rest()
		synctest.Wait()
		l.assertAtLimit(tokenOne)
	})
}

func TestIntercept_ShutdownServesOneMoreRequest(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		simulateTLS(t, func(t *testing.T, l *tlsLab) {
			l.clientHTTP2 = http2
			l.start(l.exits("a")...)
			busy, idle := l.crawler(intercepted), l.crawler(intercepted)
			busy.get("/")
			idle.get("/")
			l.stop()
			advance(lastRequestWindow / 2)
			assert.Equal(t, "order", busy.post("order").body)
			advance(l.opts.Limits.ShutdownGrace / 2)
			assert.True(t, l.hasStopped())
		})
	}
}

func TestIntercept_BusySiteMayIgnorePingsDuringAPost(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.scriptHTTP2(func(f *http2.Framer, stream uint32) {
			<-time.After(time.Minute)
			serves("200")(f, stream)
		})
		l.start(l.exits("a")...)
		assert.Equal(t, http.StatusOK, l.crawler(intercepted).post("order").status)
	})
}
