package gateway

import (
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestFailover_EjectsUnreachableUpstream(t *testing.T) {
	t.Parallel()
	for name, faulty := range map[string]behaviour{"refuses": nil, "silent": silent} {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
				a := l.upstream("a", faulty)
				l.start(a, l.upstream("b", working))
				c := l.client()
				require.NoError(t, c.SetDeadline(time.Now().Add(10*time.Second)))
				assert.Equal(t, "b", c.request(p, site, "").exit)
				assert.Equal(t, []string{"a"}, l.ejected())
				assert.Equal(t, map[string]int{"b": 4}, l.countExits(4, ""))
				assert.InDelta(t, 1, testutil.ToFloat64(l.metrics.failovers), 0)
				advance(6 * time.Second) // until the check has failed
				assert.Zero(t, a.open.Load())
			})
		})
	}
}

func TestFailover_EjectsUpstreamThatFailsEverySite(t *testing.T) {
	t.Parallel()
	for name, faulty := range map[string]behaviour{
		"hangs up": hangsUp, "not HTTP": responds("SSH-2.0-OpenSSH\r\n"), "no route": squidError(503, "ERR_CONNECT_FAIL"),
		"wrong login":           respondsStatus(http.StatusProxyAuthRequired),
		"wrong tinyproxy login": responds("HTTP/1.0 401 Unauthorized\r\nServer: tinyproxy/1.11.1\r\n\r\n"),
		"endless head":          responds("HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 1<<20)),
	} {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
				a := l.upstream("a", faulty)
				l.start(a, l.upstream("b", working))
				for _, host := range []string{"x.invalid", "y.invalid", "z.invalid"} {
					for range 2 { // one of them starts at a
						assert.Equal(t, "b", l.request(p, host, "").exit)
					}
				}
				assert.Equal(t, []string{"a"}, l.ejected())
				synctest.Wait()
				assert.Zero(t, a.open.Load())
			})
		})
	}
}

func TestFailover_DoesNotCountPromptEjections(t *testing.T) {
	t.Parallel()
	for dead, startsOver := range map[int]bool{maxTries - 1: false, maxTries: true} {
		eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
			l.start(append(l.upstreams(nil, strings.Split("abcdefghij", "")[:dead]...), l.upstream("z", working))...)
			got, took := l.timed(p, site, "")
			assert.Equal(t, "z", got.exit)
			assert.Equal(t, startsOver, took > 0)
		})
	}
}

func TestFailover_TriesListEntryAgain(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]int{503: maxAttempts, 502: maxAttempts, 403: 1, 429: 1, 407: 1} {
		eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
			vendor := l.upstream("vendor", squidError(status, "ERR_CONNECT_FAIL"))
			l.useList(vendor.addr)
			l.start()
			assert.NotEqual(t, http.StatusOK, l.request(p, site, "session-1").status)
			assert.Len(t, vendor.received(), want, "after %d", status)
		})
	}
}

func TestFailover_ObeysSiteRate(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.Limits.SiteRate = 1
		l.start(l.upstream("a", nil), l.upstream("b", hangsUp), l.upstream("c", hangsUp), l.upstream("d", working))
		start := time.Now()
		assert.Equal(t, "d", l.exit(""))
		assert.Equal(t, 2*time.Second, time.Since(start), "a has not reached the site")
	})
}

func TestFailover_TriesFleetProxyOnce(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a := l.upstream("a", respondsStatus(503))
		l.start(a)
		assert.Empty(t, l.exit(""))
		assert.Len(t, a.received(), 1)
	})
}

func TestFailover_LeavesAProviderThatIsDown(t *testing.T) {
	t.Parallel()
	for name, dead := range map[string]behaviour{"refuses": nil, "silent": silent} {
		for _, user := range []string{"", "session-1", "session-2"} {
			t.Run(name+"/"+user, func(t *testing.T) {
				eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
					live := l.upstream("z", working)
					live.Spec.Provider = "other"
					l.start(append(l.upstreams(dead, "a", "b", "c", "d", "e", "f"), live)...)
					assert.Equal(t, "z", l.request(p, site, user).exit)
				})
			})
		}
	}
}

func TestFailover_ReportsLastFailure(t *testing.T) {
	t.Parallel()
	for kind, test := range map[string]struct {
		faulty behaviour
		status int
	}{
		"connection_refused":        {nil, 502},
		"connection_timeout":        {silent, 504},
		"connection_terminated":     {hangsUp, 502},
		"proxy_configuration_error": {respondsStatus(407), 502},
	} {
		t.Run(kind, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
				l.start(l.upstreams(test.faulty, "a", "b", "c", "d")...)
				// An ejection without a timeout is not counted as an attempt, so the request reaches d.
				last, failovers := "c", 2
				if kind == "connection_refused" || kind == "proxy_configuration_error" && p != protocolHTTP {
					last, failovers = "d", 3
				}
				if kind == "connection_timeout" { // after three exits that are down, the request starts over
					last = "d"
				}
				l.request(p, site, "").assertRefused(t, test.status, "error="+kind+`; next-hop="default/`+last+`"`)
				assert.Equal(t, failovers, l.failovers())
			})
		})
	}
}

func TestFailover_TargetFaultsDoNotEject(t *testing.T) {
	t.Parallel()
	for name, b := range map[string]behaviour{
		"denied": respondsStatus(403), "down": respondsStatus(503), "hangs up": hangsUp, "hangs": hangs,
	} {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
				fleet := l.upstreams(b, "a", "b")
				l.start(fleet...)
				for range failureThreshold + 1 {
					assert.NotEqual(t, http.StatusOK, l.request(p, site, "").status)
				}
				assert.NotEmpty(t, fleet[0].received())
				assert.Zero(t, testutil.ToFloat64(l.metrics.ejections))
			})
		})
	}
}

func TestFailover_WaitsForSlowSite(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstreams(httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
			<-time.After(2 * time.Minute)
			serveSite(u, c, req)
		}), "a", "b")...)
		assert.Equal(t, "a", l.request(protocolHTTP, site, "").exit)
	})
}

func TestFailover_RepeatsOnlyWhatIsSafe(t *testing.T) {
	large := strings.Repeat("x", maxReplayBytes+1)
	for name, test := range map[string]struct {
		first        behaviour
		method, body string
		repeated     bool
	}{
		"POST not sent":   {nil, "POST", large, true},
		"POST sent":       {hangsUp, "POST", "order", false},
		"empty POST sent": {hangsUp, "POST", "", false},
		"PUT sent":        {hangsUp, "PUT", "page", true},
		"large PUT sent":  {hangsUp, "PUT", large, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			a, b := l.upstream("a", test.first), l.upstream("b", working)
			l.start(a, b)
			got := l.upload(test.method, test.body)
			if test.repeated {
				assert.Equal(t, "b", got.exit)
				assert.Equal(t, test.body, got.body)
				return
			}
			got.assertRefused(t, http.StatusBadGateway, "connection_terminated")
			assert.Len(t, a.received(), 1)
			assert.Empty(t, b.received())
		})
	}
}

func TestFailover_RepeatsNoPOSTAfterErrorPage(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a, b := l.upstream("a", squidError(503, "ERR_CONNECT_FAIL")), l.upstream("b", working)
		l.start(a, b)
		l.upload(http.MethodPost, "order").assertRefused(t, http.StatusBadGateway, "received-status=503")
		assert.Len(t, a.received(), 1)
		assert.Empty(t, b.received())
	})
}

func TestFailover_SendsNoPOSTToFrozenUpstream(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		frozen := func(*testUpstream, net.Conn) { <-t.Context().Done() }
		l.start(l.upstream("a", frozen), l.upstream("b", working))
		got := l.upload(http.MethodPost, "order")
		assert.Equal(t, "b", got.exit)
		assert.Equal(t, "order", got.body)
		assert.Equal(t, []string{"a"}, l.ejected())
	})
}

func TestFailover_BrokenUpstreamLosesOnlyFirstPOST(t *testing.T) {
	t.Parallel()
	for _, broken := range []behaviour{hangsUp, respondsStatus(407)} {
		simulate(t, func(t *testing.T, l *lab) {
			l.start(l.upstream("a", broken), l.upstream("b", working))
			assert.Equal(t, http.StatusBadGateway, l.upload(http.MethodPost, "order").status)
			for range 6 {
				assert.Equal(t, "b", l.upload(http.MethodPost, "order").exit)
				advance(maxBackoff)
			}
		})
	}
}

func TestFailover_StopsTestingLoginAfterSuccess(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a := l.upstream("a", hangsUp)
		l.start(a)
		l.exit("")
		a.set(working)
		l.upload(http.MethodPost, "first")
		l.upload(http.MethodPost, "second")
		var methods []string
		for _, req := range a.received() {
			methods = append(methods, req.Method)
		}
		assert.Equal(t, []string{"CONNECT", "CONNECT", "POST", "POST"}, methods)
	})
}

func TestFailover_DepartedClientDoesNotEject(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a, b := l.upstream("a", silent), l.upstream("b", working)
		l.start(a, b)
		c := l.client()
		c.send("GET http://" + site + "/ HTTP/1.0\r\n\r\n")
		synctest.Wait()
		require.NoError(t, c.Close())
		advance(time.Minute)
		assert.Empty(t, l.ejected())
		assert.Empty(t, b.received())
		assert.InDelta(t, 1, testutil.ToFloat64(l.metrics.requests.WithLabelValues("http", "canceled")), 0)
	})
}

func TestUpstreamLogin_SurvivesEditOfSecret(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		var secret atomic.Value
		l.opts.ReadLogin = func(v1.SecretRef) (string, string, error) {
			if password, ok := secret.Load().(string); ok {
				return "fleet", password, nil
			}
			return "", "", os.ErrNotExist
		}
		a := l.upstream("a", requiresLogin(login{"fleet", "old:p@ss"}))
		a.Spec.AuthRef = &v1.SecretRef{Name: "proxy", Key: "login"}
		l.start(a)
		l.request(p, site, "").assertRefused(t, http.StatusBadGateway, "spec.authRef")
		secret.Store("old:p@ss")
		assert.Equal(t, "a", l.request(p, site, "").exit)
		secret.Store("new:p@ss")
		for _, a.Status.Held = range []bool{true, false} {
			l.setFleet(a)
			advance(maintenanceInterval)
		}
		assert.Equal(t, "a", l.request(p, site, "").exit, "the instance still has the old password")
		a.set(requiresLogin(login{"fleet", "new:p@ss"}))
		assert.Equal(t, "a", l.request(p, site, "").exit)
		assert.NotContains(t, l.logs.String(), "p@ss")
	})
}
