package peering

import (
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

const (
	delay = 2 * time.Second
	// contentionLoss is the part of a rate that the guide says may be lost between the windows of busy gateways.
	contentionLoss = 0.15
)

func as(kind pacing.Kind, r pacing.Request) pacing.Request {
	r.Kind = kind
	return r
}

func TestDelay_IsKeptTogetherAndSharedFairly(t *testing.T) {
	t.Parallel()
	for name, kinds := range map[string][]pacing.Kind{
		"plain":       {pacing.PlainRequest},
		"in tunnels":  {pacing.LaterInTunnel},
		"new tunnels": {pacing.NewTunnel, pacing.FirstInTunnel},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, c *cluster) {
				nodes := c.startAll(3)
				var series []pacing.Request
				for _, kind := range kinds {
					series = append(series, as(kind, withDelay("shop", delay)))
				}
				for i, n := range nodes {
					n.crawl(1+i, series...)
				}
				log := c.watch(2 * time.Minute)
				log.requireSpacing(t, delay)
				require.GreaterOrEqual(t, len(log), 55)
				for _, n := range nodes {
					require.InDelta(t, 19, len(log.by(n)), 2)
				}
			})
		})
	}
}

func TestDelay_IsKeptAmongAllKindsOnASlowNetwork(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		c.latency = 200 * time.Millisecond
		nodes := c.startAll(2)
		r := withDelay("shop", delay)
		for _, n := range nodes {
			n.crawl(2, r, as(pacing.NewTunnel, r), as(pacing.FirstInTunnel, r), as(pacing.LaterInTunnel, r))
		}
		log := c.watch(2 * time.Minute)
		log.requireSpacing(t, delay)
		require.Greater(t, len(log.by(nodes[0])), 10)
		require.Greater(t, len(log.by(nodes[1])), 10)
	})
}

func TestDelay_LongerThanSiteWaitStillLetsRequestsThrough(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		for _, n := range c.startAll(3) {
			n.crawl(1, withDelay("shop", time.Minute))
		}
		log := c.watch(5*time.Minute + 30*time.Second)
		log.requireSpacing(t, time.Minute)
		require.Len(t, log, 6)
	})
}

func TestDelay_RetryAfterAllowsForAnotherGatewaysStart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(2)
		advance(time.Minute)
		r := withDelay("shop", time.Minute)
		_, err := nodes[0].pacer.Acquire(t.Context(), r, time.Now().Add(time.Second))
		require.NoError(t, err)
		_, err = nodes[1].pacer.Acquire(t.Context(), r, time.Now().Add(10*time.Second))
		var timeout *pacing.TimeoutError
		require.ErrorAs(t, err, &timeout)
		require.InDelta(t, 50, timeout.RetryAfter.Seconds(), 0.5)
	})
}

func TestDelay_OtherGatewaysMakeUpForABorrowedStartButNotACancelledOne(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(2)
		r := withDelay("shop", delay)
		begin := time.Now()
		acquire := func(n *node) *pacing.Turn {
			turn, err := n.pacer.Acquire(t.Context(), r, time.Now().Add(time.Minute))
			require.NoError(t, err)
			return turn
		}
		acquire(nodes[0]).Cancel()
		acquire(nodes[0]).Release()
		require.Less(t, time.Since(begin), delay)

		nodes[0].pacer.Borrow(r)
		advance(time.Second)
		acquire(nodes[1]).Release()
		require.GreaterOrEqual(t, time.Since(begin), 2*delay)
	})
}

func TestDelay_DoesNotHoldUpOrStarveBesideAnotherHost(t *testing.T) {
	t.Parallel()
	for _, sharedRate := range []bool{true, false} {
		simulate(t, func(t *testing.T, c *cluster) {
			www := withDelay("shop", 5*time.Second)
			www.Limits.Rates = []pacing.Limit[float64]{{Max: 2}}
			www.Limits.SharedRate = sharedRate
			cdn := www
			cdn.Limits.Delay = 0
			cdn.Limits.DelayScope = "cdn"
			for _, n := range c.startAll(2) {
				n.crawl(2, www)
				n.crawl(8, cdn)
			}
			log := c.watch(time.Minute)
			log.at("www.shop").requireSpacing(t, 5*time.Second)
			require.GreaterOrEqual(t, len(log.at("www.shop")), 9, "shared: %v", sharedRate)
			require.Greater(t, len(log.at("cdn")), 90, "shared: %v", sharedRate)
			if sharedRate {
				log.requireSpacing(t, time.Second/2)
			}
		})
	}
}

func TestRate_BusyGatewayBesideAnIdleOneGetsAllOfIt(t *testing.T) {
	t.Parallel()
	for _, rate := range []float64{1, 10, 100, 1000} {
		simulate(t, func(t *testing.T, c *cluster) {
			c.latency = 5 * time.Millisecond
			nodes := c.startAll(2)
			nodes[0].crawl(16, withRate(nodes[1].site(nodes...), rate))
			advance(time.Second)
			log := c.watch(5 * time.Second)
			log.requireSpacing(t, time.Duration(float64(time.Second)/rate))
			require.InEpsilon(t, 5*rate, len(log), 0.02, "rate %v", rate)
		})
	}
}

func TestRate_IsSharedByBusyGateways(t *testing.T) {
	t.Parallel()
	for _, rate := range []float64{2, 10, 100, 500} {
		simulate(t, func(t *testing.T, c *cluster) {
			nodes := c.startAll(2)
			for _, n := range nodes {
				n.crawl(16, withRate("shop", rate))
			}
			log := c.watch(10 * time.Second)
			log.requireSpacing(t, time.Duration(float64(time.Second)/rate))
			for _, n := range nodes {
				require.InEpsilon(t, 5*rate, len(log.by(n)), contentionLoss, "rate %v", rate)
			}
		})
	}
}

func TestRate_UnsharedNeverWaitsForAPeer(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(2)
		nodes[1].freeze()
		r := withRate(nodes[1].site(nodes...), 10)
		r.Limits.SharedRate = false
		nodes[0].crawl(4, r)
		require.Len(t, c.watch(10*time.Second-time.Millisecond), 100)
	})
}

func TestOwner_FailureLeavesTheOthersTheirShare(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*node){"killed": (*node).kill, "frozen": (*node).freeze} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, c *cluster) {
				nodes := c.startAll(3)
				for _, n := range nodes {
					n.crawl(8, withRate(nodes[0].site(nodes...), 9))
				}
				advance(5 * time.Second)
				fail(nodes[0])
				advance(5 * time.Second)
				require.Less(t, slices.Max(c.log().gaps()), 2*time.Second)

				log := c.watch(20 * time.Second)
				log.requireSpacing(t, time.Second/6)
				require.InEpsilon(t, 6*20, len(log), contentionLoss)

				c.list(2, 3)
				advance(2 * time.Second)
				require.InEpsilon(t, 9*20, len(c.watch(20*time.Second)), contentionLoss)
			})
		})
	}
}

func TestOwner_SuccessorWaitsOneDelay(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(2)
		r := withDelay(nodes[0].site(nodes...), 10*time.Second)
		nodes[0].crawl(1, r)
		advance(time.Second)
		c.list(2)
		nodes[0].kill()
		advance(2 * time.Second)
		nodes[1].crawl(1, r)
		advance(time.Minute)
		c.log().requireSpacing(t, 10*time.Second)
	})
}

func TestOwner_WrongAnswersLeaveAGatewayItsShare(t *testing.T) {
	t.Parallel()
	for _, answer := range []string{
		"<html>", "{}", `{"wait": -5, "booked": true}`, `{"wait": 9000000000000000, "booked": true}`,
	} {
		simulate(t, func(t *testing.T, c *cluster) {
			nodes := c.startAll(2)
			nodes[0].fault.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path != reservePath {
					return false
				}
				_, _ = io.WriteString(w, answer)
				return true
			}))
			nodes[1].crawl(4, withDelay(nodes[0].site(nodes...), delay))
			log := c.watch(30 * time.Second)
			log.requireSpacing(t, 2*delay)
			require.Len(t, log, 7, answer)
		})
	}
}

func TestStart_DoesNotBurstBeforeMeetingThePeers(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		c.startAll(1)[0].crawl(4, withDelay("shop", delay))
		advance(5 * time.Second)
		c.list(1, 2)
		joined := c.start(2)
		joined.crawl(4, withDelay("shop", delay))
		advance(30 * time.Second)
		c.log().requireSpacing(t, delay)
		require.GreaterOrEqual(t, len(c.log().by(joined)), 6)
	})
}

func TestLeave_DrainingGatewayKeepsTheDelayWithLaterOnes(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(2)
		r := withDelay(nodes[0].site(nodes...), delay)
		draining := nodes[0]
		for _, n := range nodes {
			n.crawl(2, r)
		}
		advance(5 * time.Second)
		draining.Leave()
		_ = draining.port.server.Close()
		advance(10 * time.Second)
		require.GreaterOrEqual(t, len(c.watch(20*time.Second)), 9, "a gateway that is in touch is not given a share")

		c.list(2, 3)
		later := c.start(3)
		advance(5 * time.Second)
		c.list(3)
		nodes[1].kill()
		later.crawl(2, r)
		advance(2 * time.Minute)
		log := c.watch(20 * time.Second)
		require.GreaterOrEqual(t, len(log.by(draining)), 4)
		require.GreaterOrEqual(t, len(log.by(later)), 4)
		c.log().requireSpacing(t, delay)
	})
}

func TestLeave_HandOverOnOnePortKeepsTheDelay(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(2)
		old := nodes[0]
		r := withDelay(old.site(nodes...), delay)
		for _, n := range nodes {
			n.crawl(2, r)
		}
		advance(5 * time.Second)
		successor := c.start(1)
		old.Leave()
		successor.crawl(2, r)
		advance(10 * time.Second)
		log := c.watch(30 * time.Second)
		for _, n := range append(nodes, successor) {
			require.GreaterOrEqual(t, len(log.by(n)), 4)
		}
		c.log().requireSpacing(t, delay)
	})
}
