package gateway

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

// httpsSite starts a site behind an upstream, and returns a keep-alive client for it and the times of its
// requests. version is that of TLS.
func (l *lab) httpsSite(version uint16) (_ *http.Client, arrivals <-chan time.Time) {
	certificate, listener, times := certificates.New(l.t, time.Hour), l.listen(), make(chan time.Time, 100)
	server := &http.Server{
		TLSConfig: certificate.Server(),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			times <- time.Now()
			_, _ = io.WriteString(w, strings.Repeat("page", 200))
		}),
	}
	go server.ServeTLS(listener, "", "") //nolint:errcheck // it ends with Close
	l.start(l.upstream("a", httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
		to, err := l.dial(l.t.Context(), "tcp", listener.Addr().String())
		if !assert.NoError(l.t, err) {
			return
		}
		defer to.Close()
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(c, to) //nolint:errcheck // the client shows the result
		_, _ = io.Copy(to, c)
	})))
	transport := &http.Transport{
		Proxy: http.ProxyURL(&url.URL{Scheme: "http", Host: l.addr}), DialContext: l.dial,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, MaxVersion: version},
	}
	l.t.Cleanup(func() { transport.CloseIdleConnections(); _ = server.Close() })
	return &http.Client{Transport: transport}, times
}

func TestRate_SpacesTheRequestsInATunnel(t *testing.T) {
	t.Parallel()
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(version), func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.useSites(`[{match: shop.invalid, rate: 2, concurrency: 1}]`)
				client, arrivals := l.httpsSite(version)
				start := time.Now()
				for i := range 6 {
					resp, err := client.Get(fmt.Sprintf("https://%s/%d", site, i))
					require.NoError(t, err)
					_, err = io.Copy(io.Discard, resp.Body)
					require.NoError(t, err)
					require.Equal(t, time.Duration(i)*time.Second/2, (<-arrivals).Sub(start))
				}
				require.InDelta(t, 1, testutil.ToFloat64(l.metrics.requests.WithLabelValues("connect", "ok")), 0)
				require.EqualValues(t, 6, l.Statistics(everything).Total.Requests)
			})
		})
	}
}

func TestRateLimit_OpenTunnelsResumeOneByOne(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		backoff string
		used    bool // the tunnels have had their first requests
	}{{"site", true}, {"exit", true}, {"site", false}, {"exit", false}} {
		backoff, used := c.backoff, c.used
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(`[{match: "*", backoff: ` + backoff + `}]`)
			a := l.upstream("a", working)
			l.start(a)
			tunnels := []*client{l.openTunnel(""), l.openTunnel(""), l.openTunnel("")}
			for _, c := range tunnels {
				require.True(t, !used || c.echoes())
			}
			start, answered := time.Now(), make(chan time.Duration, len(tunnels))
			l.opts.Bans.TakeRateLimit(feedback.RateLimit{
				Domain: site, Exit: a.Status.EgressIP, At: start, RetryAfter: time.Second,
			})
			var wg sync.WaitGroup
			for _, c := range tunnels {
				wg.Go(func() {
					assert.True(t, c.echoes())
					answered <- time.Since(start)
				})
			}
			wg.Wait()
			first, second, third := <-answered, <-answered, <-answered
			require.Equal(t, time.Second, first, backoff)
			require.Greater(t, min(second-first, third-second), 400*time.Millisecond, c)
			want := map[bool]int64{true: 6, false: 3}[used]
			require.Equal(t, want, l.Statistics(everything).Total.Requests)
		})
	}
}

func TestRate_RequestInATunnelOutwaitsSiteWaitAndItsAge(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: shop.invalid, rate: 0.01}]`)
		l.opts.Limits.MaxTunnelAge = time.Second
		l.start(l.upstream("a", working))
		c, start := l.openTunnel(""), time.Now()
		require.True(t, c.echoes())
		require.True(t, c.echoes())
		require.GreaterOrEqual(t, time.Since(start), 100*time.Second)
	})
}

func TestRate_RequestInATunnelIsCutRatherThanSentDuringAPause(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: shop.invalid, rate: 0.001}]`)
		l.start(l.upstream("a", working))
		c := l.openTunnel("")
		require.True(t, c.echoes())
		c.send("ping\n")
		synctest.Wait()
		l.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: site, At: time.Now(), RetryAfter: time.Hour})
		l.stop()
		start := time.Now()
		require.Empty(t, c.rest())
		<-l.stopped
		require.LessOrEqual(t, time.Since(start), l.opts.Limits.ShutdownGrace)
		synctest.Wait()
		require.Zero(t, l.underWay())
	})
}

func TestRate_DrainLosesNoRequestThatWaitsInATunnel(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: shop.invalid, rate: 0.1}]`)
		l.opts.Limits.SiteWait = time.Hour
		a := l.upstream("a", scriptedSite)
		l.start(a)
		start := time.Now()
		tunnels := make([]*client, 3)
		for i := range tunnels {
			tunnels[i] = l.openTunnel("")
			require.True(t, tunnels[i].fetch("first."))
		}
		var wg sync.WaitGroup
		for _, c := range tunnels {
			wg.Go(func() { assert.True(t, c.fetch("1s second.")) })
		}
		l.drain(a, 5*time.Second)
		wg.Wait()
		require.Less(t, time.Since(start), 25*time.Second, "the drain would have cut them")
		require.Equal(t, map[string]float64{"closed drain": 3}, l.tunnelCounts())

		l.setFleet(l.upstream("b", working))
		require.Equal(t, "b", l.exit(""))
		require.Equal(t, time.Minute, time.Since(start), "the seventh request is no earlier than the rate allows")
	})
}

func TestRate_ClientLearnsAtOnceIfItsTunnelFailsWhileARequestWaits(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: shop.invalid, rate: 0.01}]`)
		const keepAlive = 5 * time.Second
		l.start(l.upstream("a", func(u *testUpstream, c net.Conn) {
			_ = c.SetDeadline(time.Now().Add(keepAlive))
			working(u, c)
		}))
		c, start := l.openTunnel(""), time.Now()
		require.True(t, c.echoes())
		require.False(t, c.echoes())
		require.Equal(t, keepAlive, time.Since(start))
		advance(2 * time.Minute)
		require.Zero(t, l.underWay())
	})
}
