package gateway

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const otherSite = "other.invalid"

// exitsFor counts the exits of n requests, and waits for the checks that each of them starts.
func (l *lab) exitsFor(p protocol, host string, n int) map[string]int {
	counts := map[string]int{}
	for range n {
		counts[l.request(p, host, "").exit]++
		synctest.Wait()
	}
	return counts
}

func (l *lab) failovers() int { return int(testutil.ToFloat64(l.metrics.failovers)) }

func TestSiteHealth_AvoidsExitForThatSiteOnly(t *testing.T) {
	t.Parallel()
	failures := map[string]behaviour{"hangs up": hangsUp}
	for _, status := range []int{302, 401, 402, 403, 404, 405, 407, 429, 500, 502, 503, 504} {
		failures[fmt.Sprint(status)] = squidError(status, "ERR_ACCESS_DENIED")
	}
	for name, failure := range failures {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
				a := l.upstream("a", failsFor(failure, site))
				l.start(a)
				require.Equal(t, "a", l.request(p, otherSite, "session-cart").exit)
				l.setFleet(a, l.upstream("b", working))

				assert.Equal(t, map[string]int{"b": 10}, l.exitsFor(p, site, 10))
				assert.Equal(t, "b", l.request(p, site, "session-cart").exit)
				assert.Equal(t, failureThreshold, l.failovers())
				assert.Equal(t, map[string]int{"a": 2, "b": 2}, l.exitsFor(p, otherSite, 4))
				assert.Equal(t, "a", l.request(p, otherSite, "session-cart").exit)
				assert.Zero(t, testutil.ToFloat64(l.metrics.ejections))
				assert.InDelta(t, 1, testutil.ToFloat64(l.metrics.avoidances), 0)
			})
		})
	}
}

func TestSiteHealth_ReadmitsByCheckWithBackoff(t *testing.T) {
	t.Parallel()
	for p, want := range map[protocol]string{
		protocolConnect: "CONNECT " + site + ":443", protocolHTTP: "HEAD http://" + site + "/robots.txt",
	} {
		simulate(t, func(t *testing.T, l *lab) {
			a := l.upstream("a", squidError(503, "ERR_CONNECT_FAIL"))
			l.start(a, l.upstream("b", working))
			l.exitsFor(p, site, failureThreshold)
			advance(time.Hour)
			require.Len(t, a.received(), failureThreshold, "a site that is not crawled gets no checks")

			for range 60 {
				l.exitsFor(p, site, 1)
				advance(time.Second)
			}
			checks := a.received()[failureThreshold:]
			require.Len(t, checks, 4, "after 0, 4, 12 and 28 s")
			assert.Equal(t, want, checks[0].Method+" "+checks[0].RequestURI)

			a.set(working)
			assert.Equal(t, map[string]int{"b": 1}, l.exitsFor(p, site, 1))
			assert.Equal(t, map[string]int{"a": 2, "b": 2}, l.exitsFor(p, site, 4))
			assert.Equal(t, failureThreshold, l.failovers(), "checks must not use a client's request")
		})
	}
}

func TestSiteHealth_ChecksNoFasterThanTheCrawl(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a, blocked := l.upstream("a", working), l.upstreams(respondsStatus(503), "b", "c", "d", "e")
		l.start(append(blocked, a)...)
		received := func() (n int) {
			for _, u := range blocked {
				n += len(u.received())
			}
			return n
		}
		l.exitsFor(protocolConnect, site, 20)
		advance(maxBackoff)
		before := received()
		for _, want := range []int{1, 2, 3, 4, 4} {
			l.exitsFor(protocolConnect, site, 1)
			assert.Equal(t, want, received()-before)
		}
	})
}

func TestSiteHealth_SuccessResetsFailures(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a := l.upstream("a", working)
		l.start(a, l.upstream("b", working))
		for i := range 2 * failureThreshold {
			advance(minUnserved)
			a.set(hangsUp)
			l.exitsFor(protocolConnect, site, failureThreshold-1)
			l.exitsFor(protocolConnect, fmt.Sprintf("site%d.invalid", i), 1)
			a.set(working)
			require.Equal(t, map[string]int{"a": 1, "b": 1}, l.exitsFor(protocolConnect, site, 2))
		}
		assert.Zero(t, testutil.ToFloat64(l.metrics.ejections))
	})
}

func TestSiteHealth_OldTunnelDoesNotReadmit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a := l.upstream("a", working)
		l.start(a, l.upstream("b", working))
		old := l.openTunnel("")
		a.set(respondsStatus(503))
		l.exitsFor(protocolConnect, site, 10)
		require.True(t, old.echoes())
		require.NoError(t, old.Close())
		synctest.Wait()
		l.exitsFor(protocolConnect, site, 10)
		assert.Equal(t, failureThreshold, l.failovers())
	})
}

func TestSiteHealth_OutageOfSiteBlamesNoExit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		fleet := l.upstreams(squidError(502, "ERR_ZERO_SIZE_OBJECT"), "a", "b", "c")
		l.start(fleet...)
		for range 20 {
			l.request(protocolHTTP, site, "")
			l.upload(http.MethodPost, "order")
		}
		for _, u := range fleet {
			u.set(working)
		}
		assert.Equal(t, map[string]int{"a": 2, "b": 2, "c": 2}, l.exitsFor(protocolHTTP, site, 6))
	})
}

func TestSiteHealth_LearnsByHostAndBySite(t *testing.T) {
	t.Parallel()
	t.Run("many hosts", func(t *testing.T) {
		simulate(t, func(t *testing.T, l *lab) {
			l.start(l.upstream("a", respondsStatus(503)), l.upstream("b", working))
			for i := range 20 {
				l.exitsFor(protocolConnect, fmt.Sprintf("blog%d.%s", i, site), 2)
			}
			assert.Equal(t, failureThreshold, l.failovers())
			assert.Empty(t, l.ejected())
		})
	})
	t.Run("one host of a site", func(t *testing.T) {
		simulate(t, func(t *testing.T, l *lab) {
			l.start(l.upstream("a", failsFor(respondsStatus(503), "images.")), l.upstream("b", working))
			for range 10 {
				l.exitsFor(protocolConnect, "images."+site, 1)
				assert.Len(t, l.exitsFor(protocolConnect, "www."+site, 2), 2)
			}
			assert.Equal(t, failureThreshold, l.failovers())
		})
	})
}

func TestSiteHealth_LosesNothingOnceOneExitHasWorked(t *testing.T) {
	t.Parallel()
	for name, host := range map[string]func(int) string{
		"one site":   func(int) string { return site },
		"many sites": func(i int) string { return fmt.Sprintf("site%d.invalid", i) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				a := l.upstream("a", working)
				l.start(append(l.upstreams(respondsStatus(503), strings.Split("bcdefghij", "")...), a)...)
				for i := range 50 {
					require.Equal(t, "a", l.request(protocolConnect, host(i), "").exit)
				}
			})
		})
	}
}

func TestSiteHealth_LastAttemptPrefersAnExitThatReachedTheSite(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a := l.upstream("a", working)
		l.start(append(l.upstreams(failsFor(respondsStatus(503), site), "b", "c", "d", "e"), a)...)
		require.Equal(t, "a", l.exit(""))
		l.exitsFor(protocolConnect, otherSite, 3)
		require.Equal(t, "e", l.request(protocolConnect, otherSite, "").exit)
		assert.Equal(t, "a", l.exit(""))
	})
}

func TestSiteHealth_UsesAvoidedExitAsLastResort(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a, b := l.upstream("a", respondsStatus(503)), l.upstream("b", working)
		l.start(a, b)
		l.exitsFor(protocolConnect, site, failureThreshold)
		a.set(working)
		l.setReachable(b, false)
		assert.Equal(t, "a", l.exit(""))
	})
}

func TestSiteHealth_LearnsFromRequestsThatCannotBeRepeated(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", squidError(502, "ERR_ZERO_SIZE_OBJECT")), l.upstream("b", working))
		exits := map[string]int{}
		for range 20 {
			exits[l.upload(http.MethodPost, "order").exit]++
		}
		assert.Equal(t, map[string]int{"": failureThreshold, "b": 20 - failureThreshold}, exits)
	})
}

func TestSiteHealth_LearnsFromClientsThatTimeOut(t *testing.T) {
	t.Parallel()
	for timeout, want := range map[time.Duration]int{5 * time.Second: failureThreshold, time.Second: 10} {
		simulate(t, func(t *testing.T, l *lab) {
			l.start(l.upstream("a", hangs), l.upstream("b", working))
			lost := 0
			for range 20 {
				c := l.client()
				require.NoError(t, c.SetDeadline(time.Now().Add(timeout)))
				c.send("GET http://" + site + "/ HTTP/1.0\r\n\r\n")
				if c.rest() == "" {
					lost++
				}
				require.NoError(t, c.Close())
				synctest.Wait()
			}
			assert.Equal(t, want, lost)
		})
	}
}

func TestSiteHealth_LearnsFromTunnelsThatCarryNothing(t *testing.T) {
	t.Parallel()
	tunnel := func(answer string) behaviour {
		return httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
			_, _ = c.Read(make([]byte, 4096))
			if answer != "" {
				_, _ = io.WriteString(c, answer)
			}
		})
	}
	simulate(t, func(t *testing.T, l *lab) {
		a, b := l.upstream("a", tunnel("")), l.upstream("b", tunnel("b"))
		l.start(a, b)
		answers := func(n int) (all string) {
			for range n {
				c := l.client()
				c.send("CONNECT " + site + ":443 HTTP/1.1\r\n\r\n")
				_, err := http.ReadResponse(c.reader, &http.Request{Method: http.MethodConnect})
				require.NoError(t, err)
				c.send("hello")
				all += fmt.Sprintf("%1s", c.rest())
				require.NoError(t, c.Close())
				synctest.Wait()
			}
			return all
		}
		assert.Equal(t, " b b bbbbb", answers(10))
		advance(maxBackoff)
		assert.Equal(t, "bbbb", answers(4), "the check needs data too")
		a.set(tunnel("a"))
		advance(maxBackoff)
		assert.Equal(t, "babab", answers(5))

		a.set(tunnel(""))
		b.set(tunnel(""))
		answers(20)
		assert.InDelta(t, 1, testutil.ToFloat64(l.metrics.avoidances), 0, "a site that hangs up on all blames none")
	})
}
