package gateway

import (
	"context"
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

func TestFailover_EjectsFaultyUpstream(t *testing.T) {
	for name, faulty := range map[string]behaviour{
		"refuses": nil, "silent": silent, "hangs up": hangsUp, "not HTTP": responds("SSH-2.0-OpenSSH\r\n"),
		"wrong login":           respondsStatus(http.StatusProxyAuthRequired),
		"wrong tinyproxy login": responds("HTTP/1.0 401 Unauthorized\r\nServer: tinyproxy/1.11.1\r\n\r\n"),
		"endless head":          responds("HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 1<<20)),
	} {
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
				synctest.Wait()
				assert.Zero(t, a.open.Load())
			})
		})
	}
}

func TestFailover_LeavesAProviderThatIsDown(t *testing.T) {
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
				l.request(p, site, "").assertRefused(t, test.status, "error="+kind+`; next-hop="default/c"`)
				assert.InDelta(t, 2, testutil.ToFloat64(l.metrics.failovers), 0)
			})
		})
	}
}

func TestFailover_TargetFaultsDoNotEject(t *testing.T) {
	blackhole := httpProxy(func(u *testUpstream, c net.Conn, _ *http.Request) { silent(u, c) })
	for name, b := range map[string]behaviour{
		"denied": respondsStatus(403), "down": respondsStatus(503), "hangs up": hangsUp, "blackhole": blackhole,
	} {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
				fleet := l.upstreams(b, "a", "b")
				l.start(fleet...)
				for range ejectionThreshold + 1 {
					assert.NotEqual(t, http.StatusOK, l.request(p, site, "").status)
				}
				assert.NotEmpty(t, fleet[0].received())
				assert.Zero(t, testutil.ToFloat64(l.metrics.ejections))
			})
		})
	}
}

func TestFailover_EjectsUpstreamThatReachesNoTarget(t *testing.T) {
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", respondsStatus(503)), l.upstream("b", working))
		assert.Equal(t, map[string]int{"b": 10}, l.countExits(10, ""), "one site may block one exit")
		for _, host := range []string{"second.invalid", "third.invalid"} {
			assert.Empty(t, l.ejected())
			for range 2 { // one of them starts at a
				assert.Equal(t, "b", l.request(protocolConnect, host, "").exit)
			}
		}
		assert.Equal(t, []string{"a"}, l.ejected())
	})
}

func TestFailover_WaitsForSlowSite(t *testing.T) {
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

func TestFailover_SendsNoPOSTToFrozenUpstream(t *testing.T) {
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

func TestFailover_ForgivesOneHangUp(t *testing.T) {
	simulate(t, func(t *testing.T, l *lab) {
		a := l.upstream("a", working)
		l.start(a, l.upstream("b", working))
		l.countExits(2, "")
		a.set(hangsUp)
		for range ejectionThreshold {
			assert.Empty(t, l.ejected())
			assert.Equal(t, "b", l.exit(""))
		}
		assert.Equal(t, []string{"a"}, l.ejected())
	})
}

func TestFailover_DepartedClientDoesNotEject(t *testing.T) {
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

func TestEjection_LastsUntilUpstreamResponds(t *testing.T) {
	simulate(t, func(t *testing.T, l *lab) {
		a := l.upstream("a", silent)
		l.start(a, l.upstream("b", working))
		l.exit("")
		advance(10 * time.Minute)
		assert.Equal(t, []string{"a"}, l.ejected())
		a.set(working)
		advance(maxBackoff + 10*time.Second)
		assert.Equal(t, map[string]int{"a": 2, "b": 2}, l.countExits(4, ""))
	})
}

func TestEjection_BackoffGrows(t *testing.T) {
	var u upstream
	for _, seconds := range []time.Duration{2, 4, 8, 16, 32, 64, 120, 120} {
		backoff, _ := u.eject()
		assert.Equal(t, seconds*time.Second, backoff)
		_, again := u.eject()
		assert.False(t, again)
		u.endRecheck(true)
	}
}

func TestEjection_KeepsTryingAndProbesOnce(t *testing.T) {
	simulate(t, func(t *testing.T, l *lab) {
		probed := make(chan string, 10)
		l.opts.Probe = func(_ context.Context, namespace, name string) error {
			probed <- namespace + "/" + name
			return nil
		}
		a := l.upstream("a", respondsStatus(407))
		l.start(a)
		l.countExits(5, "")
		require.Equal(t, []string{"a"}, l.ejected())
		a.set(working)
		assert.Equal(t, "a", l.exit(""))
		assert.Empty(t, l.ejected())
		advance(time.Minute)
		require.Len(t, probed, 1)
		assert.Equal(t, "default/a", <-probed)
	})
}

func TestUpstreamLogin_SurvivesEditOfSecret(t *testing.T) {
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
