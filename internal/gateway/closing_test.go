package gateway

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// scriptedSite answers each line of a tunnel by following its words: it waits for a duration such as
// "2s", and sends any other word.
var scriptedSite = httpProxy(func(u *testUpstream, c net.Conn, _ *http.Request) {
	_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n"+u.Metadata.Name+"\n")
	for lines := bufio.NewScanner(c); lines.Scan(); {
		for word := range strings.FieldsSeq(lines.Text()) {
			if d, err := time.ParseDuration(word); err == nil {
				<-time.After(d)
			} else if _, err := io.WriteString(c, word); err != nil {
				return
			}
		}
	}
})

// fetch sends a script for scriptedSite, and reports whether a response up to "." arrived.
func (c *client) fetch(script string) bool {
	c.send(script + "\n")
	_, err := c.reader.ReadString('.')
	return err == nil
}

// isClosed reports whether the gateway has closed the connection.
func (c *client) isClosed() bool {
	synctest.Wait()
	return c.SetDeadline(time.Time{}) != nil
}

// crawl repeats a request for up to a minute, and returns how long it took until the tunnel closed.
// No request may be lost.
func (c *client) crawl(script string) time.Duration {
	start := time.Now()
	for !c.isClosed() && time.Since(start) < time.Minute {
		require.True(c.t, c.fetch(script), "a request was lost")
	}
	return time.Since(start)
}

func (l *lab) drain(u *testUpstream, d time.Duration) {
	u.Status.Phase, u.Status.DrainUntil = v1.PhaseReplacing, time.Now().Add(d)
	l.setFleet(u)
}

// tunnelCounts returns the counters that are not zero, by outcome and reason.
func (l *lab) tunnelCounts() map[string]float64 {
	synctest.Wait()
	counts := map[string]float64{}
	counters := map[string]*prometheus.CounterVec{"closed": l.metrics.tunnelsClosed, "cut": l.metrics.tunnelsCut}
	for outcome, counter := range counters {
		for _, reason := range []string{"drain", "shutdown", "ban", "ejection", "age"} {
			if n := testutil.ToFloat64(counter.WithLabelValues(reason)); n > 0 {
				counts[outcome+" "+reason] = n
			}
		}
	}
	return counts
}

// withTunnel runs test with a tunnel to a scriptedSite.
func withTunnel(t *testing.T, test func(*testing.T, *lab, *testUpstream, *client)) {
	simulate(t, func(t *testing.T, l *lab) {
		u := l.upstream("a", scriptedSite)
		l.start(u)
		test(t, l, u, l.openTunnel(""))
	})
}

func TestClosing_BusyTunnelLosesNoRequest(t *testing.T) {
	t.Parallel()
	for reason, c := range map[string]struct {
		cause func(*lab, *testUpstream)
		after time.Duration
	}{
		"drain":    {func(l *lab, u *testUpstream) { l.drain(u, 15*time.Second) }, 14500 * time.Millisecond},
		"ban":      {func(l *lab, u *testUpstream) { l.ban(u, site) }, 3 * time.Second},
		"shutdown": {func(l *lab, _ *testUpstream) { l.stop() }, 29500 * time.Millisecond},
		"age":      {func(*lab, *testUpstream) {}, 23 * time.Second},
	} {
		for _, p := range []protocol{protocolConnect, protocolSOCKS} {
			t.Run(reason+"/"+string(p), func(t *testing.T) {
				simulate(t, func(t *testing.T, l *lab) {
					if reason == "age" {
						l.opts.Limits.MaxTunnelAge = 20 * time.Second
					}
					u := l.upstream("a", scriptedSite)
					l.start(u)
					client := l.client()
					client.request(p, site, "")
					c.cause(l, u)
					assert.InDelta(t, c.after, client.crawl("100ms page."), float64(c.after/10))
					assert.Equal(t, map[string]float64{"closed " + reason: 1}, l.tunnelCounts())
				})
			})
		}
	}
}

func TestClosing_SlowSiteLosesNoRequestToDrain(t *testing.T) {
	t.Parallel()
	for _, latency := range []string{"700ms", "2s", "3s", "4s", "6s"} {
		for drain := 30 * time.Second; drain < 36*time.Second; drain += 700 * time.Millisecond {
			withTunnel(t, func(t *testing.T, l *lab, u *testUpstream, c *client) {
				l.drain(u, drain)
				assert.Less(t, c.crawl(latency+" page."), drain, latency)
			})
		}
	}
}

func TestClosing_ResponseThatFitsInDrainFinishes(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"slow answer":       "14s page.",
		"long pause":        "first-part 14s page.",
		"pause near end":    "11s first-part 3s page.",
		"trickle until end": strings.Repeat("x 990ms ", 15) + "page.",
	} {
		t.Run(name, func(t *testing.T) {
			withTunnel(t, func(t *testing.T, l *lab, u *testUpstream, c *client) {
				for range 5 {
					c.fetch("page.")
				}
				l.drain(u, 15*time.Second)
				assert.True(t, c.fetch(script))
			})
		})
	}
}

func TestClosing_FollowsChangesOfDrain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*lab, *testUpstream)
		after  time.Duration
	}{
		"shortened": {func(l *lab, u *testUpstream) { l.drain(u, 10*time.Second) }, 9500 * time.Millisecond},
		"extended":  {func(l *lab, u *testUpstream) { l.drain(u, 40*time.Second) }, 39500 * time.Millisecond},
		"cancelled": {func(l *lab, u *testUpstream) { u.Status.DrainUntil = time.Time{}; l.setFleet(u) }, time.Minute},
		"forced":    {func(l *lab, _ *testUpstream) { l.setFleet() }, 1300 * time.Millisecond},
		"stale view": {func(l *lab, _ *testUpstream) {
			state, _ := l.Current()
			state.Stale = true
			l.fleet.Store(&state)
		}, 18500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withTunnel(t, func(t *testing.T, l *lab, u *testUpstream, client *client) {
				l.drain(u, 20*time.Second)
				advance(time.Second)
				c.change(l, u)
				assert.InDelta(t, c.after, client.crawl("100ms page."), float64(200*time.Millisecond))
			})
		})
	}
}

func TestClosing_IgnoresOtherInstancesAndSites(t *testing.T) {
	t.Parallel()
	withTunnel(t, func(t *testing.T, l *lab, u *testUpstream, c *client) {
		l.ban(u, "other.invalid")
		u.Status.InstanceCreatedAt = time.Now()
		l.drain(u, 10*time.Second)
		assert.Equal(t, time.Minute, c.crawl("100ms page."))
	})
}

func TestClosing_CountsCutTunnels(t *testing.T) {
	t.Parallel()
	withTunnel(t, func(t *testing.T, l *lab, u *testUpstream, c *client) {
		other := l.openTunnel("")
		c.send("never ends")
		other.send("never ends")
		l.drain(u, 10*time.Second)
		advance(11 * time.Second)
		require.False(t, c.isClosed(), "the instance may outlive its drain")
		require.NoError(t, c.Close())
		assert.Equal(t, map[string]float64{"cut drain": 1}, l.tunnelCounts())

		u.Status.DrainUntil = time.Time{}
		l.setFleet(u)
		l.stop()
		advance(l.opts.Limits.ShutdownGrace)
		assert.Equal(t, map[string]float64{"cut drain": 1, "cut shutdown": 1}, l.tunnelCounts())
	})
}

func TestClosing_RequestSentWithConnectIsInFlight(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", scriptedSite))
		c := l.client()
		c.roundTrip("CONNECT " + site + ":443 HTTP/1.1\r\nHost: " + site + "\r\n\r\n20s page.\n")
		l.stop()
		assert.Equal(t, "page.", c.rest())
	})
}

func TestClosing_DoesNotHurryAfterDrainThatMayNotHaveEnded(t *testing.T) {
	t.Parallel()
	withTunnel(t, func(t *testing.T, l *lab, u *testUpstream, c *client) {
		l.drain(u, 5*time.Second)
		state, _ := l.Current()
		state.Stale = true
		l.fleet.Store(&state)
		assert.True(t, c.fetch("10s first-part 3s page."))
	})
}
