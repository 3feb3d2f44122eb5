package peering

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

// pacesTime is enough for news to be sent or asked for, and far less than a round.
const pacesTime = 2 * askForPacesEvery

func (n *node) isRefused(site string, retryAfter, usualSpacing time.Duration) {
	n.pacer.Pause(site, "", pacing.RateLimit{
		At: time.Now(), RetryAfter: retryAfter, Status: http.StatusTooManyRequests, UsualSpacing: usualSpacing,
	})
}

// failPaces makes n answer the route with a status, and returns the number of such calls.
func (n *node) failPaces(status int) *atomic.Int64 {
	calls := new(atomic.Int64)
	n.fault.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != pacesPath {
			return false
		}
		calls.Add(1)
		w.WriteHeader(status)
		return true
	}))
	return calls
}

func (n *node) postPaces(from *node, message paces) (status int) {
	body, err := json.Marshal(message)
	require.NoError(n.cluster.t, err)
	r := httptest.NewRequestWithContext(n.ctx, http.MethodPost, pacesPath, strings.NewReader(string(body)))
	r.Header = from.credentials(n.id)
	w := httptest.NewRecorder()
	n.Handler(nil).ServeHTTP(w, r)
	return w.Code
}

func TestPaces_ArriveAtOnceWhileAnotherGatewayHangs(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(3)
		nodes[2].freeze()
		advance(roundInterval / 20) // which keeps the pauses apart from the rounds
		for i := range 20 {
			site := fmt.Sprint("shop", i)
			nodes[0].isRefused(site, time.Second, 0)
			advance(2 * c.latency)
			require.InDelta(t, time.Second, nodes[1].pacer.Paused(site, ""), float64(2*c.latency))
			advance(pacesTime)
		}
	})
}

func TestPaces_ArriveInSeveralMessages(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		const count = 2*maxPaces + 1
		nodes := c.startAll(2)
		for i := range count {
			nodes[0].isRefused(fmt.Sprint("shop", i), time.Minute, 0)
		}
		advance(pacesTime)
		require.Len(t, nodes[1].pacer.SavePauses(), count)

		c.list(1, 2, 3)
		late := c.start(3)
		late.failPaces(http.StatusServiceUnavailable) // so it has only what it has asked for
		advance(2 * roundInterval)
		require.Len(t, late.pacer.SavePauses(), count)
	})
}

func TestPaces_CostNothingAtRest(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(3)
		nodes[0].isRefused("shop", time.Minute, 0)
		advance(time.Second)
		calls := nodes[1].failPaces(http.StatusServiceUnavailable)
		advance(time.Minute)
		require.Zero(t, calls.Load())
	})
}

func TestPaces_AreSentAgainAfterAFailure(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(2)
		calls := nodes[1].failPaces(http.StatusServiceUnavailable)
		nodes[0].isRefused("shop", time.Minute, 0)
		advance(5 * roundInterval)
		require.Less(t, calls.Load(), int64(10))
		require.Zero(t, nodes[1].pacer.Paused("shop", ""))

		nodes[1].fault.Store(nil)
		advance(roundInterval + pacesTime)
		require.Positive(t, nodes[1].pacer.Paused("shop", ""))
	})
}

func TestPaces_ReachAndLeaveAGatewayThatDrains(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(2)
		leaving, staying := nodes[0], nodes[1]
		leaving.Leave()
		advance(10*time.Second + roundInterval/4)
		staying.isRefused("a", time.Minute, 0)
		leaving.isRefused("b", time.Minute, 0)
		advance(pacesTime)
		require.Positive(t, leaving.pacer.Paused("a", ""))
		require.Positive(t, staying.pacer.Paused("b", ""))

		leaving.isRefused("c", time.Minute, 0)
		leaving.stop()
		require.Positive(t, staying.pacer.Paused("c", ""))
	})
}

func TestPaces_AreRefusedIfStaleOrTooLarge(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(2)
		frozen, other := nodes[0], nodes[1]
		var message paces
		message.News.Pauses = make([]pacing.SharedPause, maxPaces+1)
		message.News.Pauses[0] = pacing.SharedPause{Site: "shop", Left: time.Hour, Version: pacing.Version{Time: 1}}
		require.Equal(t, http.StatusBadRequest, frozen.postPaces(other, message))

		message.News.Pauses = message.News.Pauses[:1]
		frozen.freeze()
		advance(10 * time.Second)
		require.Equal(t, http.StatusServiceUnavailable, frozen.postPaces(other, message))
		require.Zero(t, frozen.pacer.Paused("shop", ""))

		frozen.updateView()
		advance(callTimeout)
		require.Equal(t, http.StatusOK, frozen.postPaces(other, message))
		require.Equal(t, pacing.MaxPause, frozen.pacer.Paused("shop", ""))
	})
}

func TestReserve_SharesASlowdownEvenly(t *testing.T) {
	t.Parallel()
	for _, latency := range []time.Duration{time.Millisecond, 40 * time.Millisecond} {
		for name, series := range map[string][]pacing.Kind{
			"requests": {pacing.PlainRequest},
			"tunnels":  {pacing.NewTunnel, pacing.FirstInTunnel},
		} {
			simulate(t, func(t *testing.T, c *cluster) {
				c.latency = latency
				nodes := c.startAll(3)
				// The slowdown begins at 20 seconds, and narrows slowly.
				nodes[0].isRefused("shop", time.Second, 10*time.Second)
				advance(pacesTime)
				var requests []pacing.Request
				for _, kind := range series {
					requests = append(requests, pacing.Request{Site: "shop", Kind: kind})
				}
				for _, n := range nodes {
					n.crawl(1, requests...)
				}
				log := c.watch(45 * time.Second)
				log.requireSpacing(t, 15*time.Second)
				for _, n := range nodes {
					require.Len(t, log.by(n), 1, "%s with a latency of %s", name, latency)
				}
			})
		}
	}
}

// A field that is renamed or removed would be lost on its way through these types.
func TestPaces_KeepTheirWireFormat(t *testing.T) {
	t.Parallel()
	requireRoundTrip[paces](t, `{"through": 1, "asks": true, "heard": 2, "news": {
		"pauses": [{
			"site": "shop", "exit": "a", "version": {"time": 3, "gateway": "g"}, "left": -4, "length": 5, "backoff": 6,
			"counts": {"started": 7, "served": 8, "unreported": 9}, "tallies": {"g": {"served": 1, "revision": 2}},
			"spacing": 1, "usual": 2, "halfLife": 3, "progress": 4, "demanded": 5, "since": 0, "status": 429,
			"hasServed": true, "seriesBegan": 1, "seriesServedBefore": 2, "seriesSteps": 3, "seriesRepeats": 4,
			"seriesIsError": true, "recordBegan": 1, "recordServed": 2, "recordSpacing": 3,
			"recentServed": 1.5, "recentSeries": 2.5, "page": 1, "pageRateLimits": 2, "pageFirstRefused": 3}],
		"responseTimes": [{
			"site": "shop", "scope": "shop", "level": 1, "assets": true, "noted": 2, "quickStart": 1,
			"latest": [{"version": {"time": 3}, "took": 4, "path": 5}]}]}}`)
	requireRoundTrip[pacing.Claim](t, `{"site": "shop", "length": 1, "within": 2,
		"slowed": {"site": "shop", "afterRateLimits": 3, "forResponseTime": 4, "quickStart": 5, "skipsLine": true}}`)
}

func requireRoundTrip[T paces | pacing.Claim](t *testing.T, text string) {
	t.Helper()
	var message T
	require.NoError(t, json.Unmarshal([]byte(text), &message))
	again, err := json.Marshal(message)
	require.NoError(t, err)
	require.JSONEq(t, text, string(again))
}

func TestCatchUp_WaitsOnlyForAGatewayThatMayStillAnswer(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		other             func(*cluster)
		turnsAfter, ready time.Duration
	}{
		"is down": {other: func(*cluster) {}},
		"hangs":   {other: func(c *cluster) { c.start(2).freeze() }, turnsAfter: callTimeout, ready: callTimeout},
		"does not list it": {
			other: func(c *cluster) {
				c.start(2, func(o *Options) { o.List.Entries = []string{address(2)} })
			},
			turnsAfter: holdTurnsFor, ready: unreadyFor,
		},
	} {
		simulate(t, func(t *testing.T, c *cluster) {
			const margin = float64(roundInterval / 2)
			c.list(1, 2)
			row.other(c)
			advance(5 * roundInterval)
			began := time.Now()
			n := c.start(1)
			_, err := n.pacer.Acquire(n.ctx, pacing.Request{Site: "shop"}, began)
			require.NoError(t, err)
			require.InDelta(t, row.turnsAfter, time.Since(began), margin, name)
			for !n.IsReady() {
				advance(minRoundGap)
			}
			require.InDelta(t, row.ready, time.Since(began), margin, name)
		})
	}
}
