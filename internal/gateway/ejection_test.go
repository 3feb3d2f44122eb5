package gateway

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

func TestEjection_LastsUntilUpstreamResponds(t *testing.T) {
	t.Parallel()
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

func TestEjection_KeepsTryingAndProbesOnce(t *testing.T) {
	t.Parallel()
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

func TestEjection_ForWrongLoginIsNotEndedByPing(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a := l.upstream("a", respondsStatus(407))
		l.start(a, l.upstream("b", working))
		for range 20 {
			assert.Equal(t, "b", l.exit(""))
			advance(maxBackoff)
			assert.Equal(t, []string{"a"}, l.ejected())
		}
		assert.InDelta(t, 1, testutil.ToFloat64(l.metrics.failovers), 0, "checks must not use a client's request")
		a.set(working)
		assert.Equal(t, "b", l.exit(""))
		synctest.Wait()
		assert.Empty(t, l.ejected())
	})
}

func TestEjection_KeepsFlappingUpstreamOut(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a := l.upstream("a", nil)
		l.start(a, l.upstream("b", working))
		m := l.balancer.Candidates()[0]
		l.setReachable(a, true)
		a.set(working)
		for i := 1; i <= failureThreshold; i++ {
			require.True(t, l.ejectFor(m, upstream.ErrRefused))
			require.False(t, l.ejectFor(m, upstream.ErrRefused))
			l.countExits(2, "")
			synctest.Wait()
			assert.Equal(t, i == failureThreshold, m.IsEjected(), "ejection %d", i)
		}
		advance(10 * time.Minute)
		require.True(t, l.ejectFor(m, upstream.ErrRefused))
		l.countExits(2, "")
		synctest.Wait()
		assert.False(t, m.IsEjected(), "it was stable in between")
	})
}

func TestEjection_ForThreeSitesSparesStickyIDs(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		blocking := []string{"x.invalid", "y.invalid", "z.invalid"}
		a := l.upstream("a", failsFor(respondsStatus(503), blocking...))
		l.startWithCartOn(a, l.upstream("b", working))
		for range 3 {
			for _, host := range blocking {
				assert.Equal(t, "b", l.request(protocolConnect, host, "").exit)
				advance(maxBackoff)
			}
		}
		require.Equal(t, []string{"a"}, l.ejected())
		assert.Equal(t, "a", l.exit("session-cart"))
		assert.Empty(t, l.ejected())
	})
}

func TestEjection_FollowsClientThatTimesOutFirst(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		upstream behaviour
		ejected  []string
	}{"frozen upstream": {silent, []string{"a"}}, "slow site": {hangs, nil}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.start(l.upstream("a", test.upstream))
				c := l.client()
				c.send("CONNECT " + site + ":443 HTTP/1.1\r\n\r\n")
				advance(3 * time.Second)
				require.NoError(t, c.Close())
				advance(6 * time.Second)
				assert.Equal(t, test.ejected, l.ejected())
			})
		})
	}
}

func TestOutage_LeavesStickyIDsAndRotationAsTheyWere(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		down     func(*lab, *testUpstream)
		requests int
	}{
		"refused":          {func(l *lab, u *testUpstream) { l.setReachable(u, false) }, 50},
		"silent":           {func(_ *lab, u *testUpstream) { u.set(silent) }, 50},
		"no credit":        {func(_ *lab, u *testUpstream) { u.set(respondsStatus(407)) }, 50},
		"no route":         {func(_ *lab, u *testUpstream) { u.set(respondsStatus(503)) }, 50},
		"only partly seen": {func(_ *lab, u *testUpstream) { u.set(silent) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				fleet := l.upstreams(working, strings.Split("abcde", "")...)
				l.opts.Limits.SiteWait = 3 * time.Second // or the outage would outlast the ids
				l.start(fleet...)
				before := l.sessionExits(50)
				for _, u := range fleet {
					test.down(l, u)
				}
				for range test.requests {
					require.Empty(t, l.exit(""))
					advance(time.Second)
				}
				advance(6 * time.Second) // no ping is left waiting on a connection from the outage
				for _, u := range fleet {
					l.setReachable(u, true)
					u.set(working)
				}
				assert.Equal(t, before, l.sessionExits(50))
				assert.Len(t, l.countExits(5, ""), 5)
			})
		})
	}
}

func TestOutage_MovesNoIDIfExitsFailAndReturnOneByOne(t *testing.T) {
	t.Parallel()
	for name, set := range map[string]func(l *lab, u *testUpstream, up bool){
		"refused": (*lab).setReachable,
		"silent":  func(_ *lab, u *testUpstream, up bool) { u.set(map[bool]behaviour{true: working, false: silent}[up]) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				fleet := l.upstreams(working, "a", "b", "c")
				l.start(fleet...)
				exits := func() []string {
					exits := make([]string, 12)
					var clients sync.WaitGroup
					for i := range exits {
						clients.Go(func() { exits[i] = l.exit(fmt.Sprint("session-", i)) })
					}
					clients.Wait()
					advance(6 * time.Second) // for the checks
					return exits
				}
				before := exits()
				for _, u := range fleet {
					set(l, u, false)
					exits()
				}
				advance(10 * time.Minute)
				exits()
				for _, u := range fleet {
					set(l, u, true)
					assert.NotContains(t, exits(), "")
				}
				advance(20 * time.Second)
				assert.Len(t, l.countExits(3, ""), 3)
				advance(2 * outageGrace)
				assert.Equal(t, before, exits())
			})
		})
	}
}

func TestOutage_ReturnsNoIDToExitThatFailedLongBefore(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a, b := l.upstream("a", working), l.upstream("b", working)
		l.startWithCartOn(a, b)
		l.setReachable(a, false)
		l.countExits(2, "")
		advance(2 * outageGrace)
		require.Equal(t, "b", l.exit("session-cart"))
		l.setReachable(b, false)
		l.countExits(2, "")
		l.setReachable(a, true)
		l.setReachable(b, true)
		assert.Equal(t, "b", l.exit("session-cart"))
	})
}

// outageAfterCartMoved takes down the exit of the id "cart", and then all the others. It returns the
// cart's stand-in and the remaining exit. All three are still down.
func (l *lab) outageAfterCartMoved(origin *testUpstream) (standIn, other *testUpstream) {
	standIn, other = l.upstream("stand-in", working), l.upstream("other", working)
	l.startWithCartOn(origin, standIn)
	l.setReachable(origin, false)
	require.Equal(l.t, "stand-in", l.exit("session-cart"))
	l.setFleet(origin, standIn, other)
	l.setReachable(standIn, false)
	l.setReachable(other, false)
	l.countExits(2, "")
	require.Empty(l.t, l.exit("session-cart"))
	return standIn, other
}

func TestOutage_KeepsIDOnStandInWhileItsExitIsDown(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		origin := l.upstream("origin", working)
		standIn, other := l.outageAfterCartMoved(origin)
		l.setReachable(other, true)
		require.Equal(t, "other", l.exit(""))
		synctest.Wait() // for the checks, so that the stand-in returns unnoticed
		l.setReachable(standIn, true)
		for range 3 {
			assert.Equal(t, "stand-in", l.exit("session-cart"))
			advance(outageGrace)
		}
		l.setReachable(origin, true)
		advance(2 * maxBackoff)
		require.Empty(t, l.ejected())
		assert.Equal(t, "stand-in", l.exit("session-cart"), "the exit stayed down after the outage, so the move is final")
	})
}

func TestOutage_ReturnsIDToExitThatRecoversWithTheOthers(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		origin := l.upstream("origin", working)
		standIn, other := l.outageAfterCartMoved(origin)
		advance(10 * time.Minute)
		for _, u := range []*testUpstream{origin, standIn, other} {
			l.setReachable(u, true)
		}
		require.NotEmpty(t, l.exit("session-cart"))
		synctest.Wait() // for the checks
		assert.Equal(t, "origin", l.exit("session-cart"))
	})
}

func TestOutage_ReleasesIDsOfExitThatStaysDown(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a, b := l.upstream("a", working), l.upstream("b", nil)
		l.startWithCartOn(a, b)
		l.setReachable(a, false)
		l.countExits(2, "")
		l.setReachable(b, true)
		b.set(working)
		for range 2 {
			assert.Equal(t, "b", l.exit("session-cart"))
			advance(outageGrace)
		}
		l.setReachable(a, true)
		advance(2 * maxBackoff)
		require.Empty(t, l.ejected())
		assert.Equal(t, "b", l.exit("session-cart"))
	})
}

func TestEjection_ForSitesNeedsTimeToMoveStickyIDs(t *testing.T) {
	t.Parallel()
	for down, want := range map[time.Duration]string{sitesConfirmation / 2: "a", 3 * sitesConfirmation: "b"} {
		simulate(t, func(t *testing.T, l *lab) {
			a := l.upstream("a", working)
			l.startWithCartOn(a, l.upstream("b", working))
			a.set(respondsStatus(503))
			for i := range down / time.Second {
				for _, user := range []string{"", "session-cart"} {
					assert.Equal(t, "b", l.request(protocolConnect, fmt.Sprintf("site%d.invalid", i), user).exit)
				}
				assert.Equal(t, i*time.Second >= minUnserved, len(l.ejected()) > 0, "after %d s", i)
				advance(time.Second)
			}
			a.set(working)
			assert.Equal(t, want, l.exit("session-cart"))
		})
	}
}

func TestOutage_EndsForEveryExitAtTheFirstSuccess(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		fleet := l.upstreams(nil, strings.Split("abcde", "")...)
		l.start(fleet...)
		l.exit("")
		advance(10 * time.Minute)
		for _, u := range fleet {
			l.setReachable(u, true)
			u.set(working)
		}
		require.NotEmpty(t, l.exit(""))
		synctest.Wait()
		assert.Empty(t, l.ejected())
	})
}

func TestOutage_OfOneProviderKeepsItsStickyIDs(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		fleet, other := l.upstreams(working, "a", "b", "c"), l.upstream("z", working)
		other.Spec.Provider = "other"
		l.start(append(fleet, other)...)
		exits := func() (names string) {
			for _, id := range strings.Split("123456789", "") {
				names += l.exit("provider-local,session-" + id)
			}
			return names
		}
		before := exits()
		for _, u := range fleet {
			l.setReachable(u, false)
		}
		assert.Equal(t, map[string]int{"z": 8}, l.countExits(8, ""), "this confirms the ejections")
		synctest.Wait()
		require.Empty(t, exits())
		synctest.Wait() // for the pings
		for _, u := range fleet {
			l.setReachable(u, true)
		}
		require.NotEmpty(t, l.exit("provider-local"))
		synctest.Wait()
		assert.Empty(t, l.ejected(), "checks from before the outage no longer count")
		assert.Equal(t, before, exits())
	})
}

func TestOutage_CostsAnIDOneTimeoutIfItsExitStaysSilent(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a, b := l.upstream("a", working), l.upstream("b", silent)
		l.startWithCartOn(a, b)
		a.set(silent)
		l.countExits(2, "")
		b.set(working)
		require.Equal(t, "b", l.exit("session-cart"))
		advance(20 * time.Second)
		before := l.failovers()
		assert.Equal(t, "b", l.exit("session-cart"))
		assert.Equal(t, before, l.failovers())
	})
}

func TestOutage_MovesNoIDWhoseRequestOutlastsIt(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a, b := l.upstream("a", working), l.upstream("b", working)
		l.startWithCartOn(a, b)
		advance(time.Minute)
		a.set(silent)
		var inFlight sync.WaitGroup
		inFlight.Go(func() { assert.Equal(t, "b", l.exit("session-cart")) })
		advance(5 * time.Second) // its connection and the watchdog's are lost
		a.set(working)
		inFlight.Wait()
		synctest.Wait()
		assert.Equal(t, "a", l.exit("session-cart"))
	})
}

func TestPings_AreBoundedAndReachEveryEntry(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		vendor := l.upstream("vendor", working)
		l.useList(logins(vendor, 3*maxChecks)...)
		l.start()
		for _, m := range l.balancer.Candidates() {
			l.ejectFor(m, upstream.ErrRefused)
		}
		advance(minBackoff)
		for left := 2; left >= 0; left-- {
			assert.Len(t, l.ejected(), left*maxChecks)
			advance(maintenanceInterval)
		}
	})
}
