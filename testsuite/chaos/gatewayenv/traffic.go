package gatewayenv

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/egressfleet/egressfleet/testsuite/harness/traffic"
)

// keepAliveClients is enough for several of them to be on the proxies that a scenario drains.
const keepAliveClients = 16

// StartTraffic records the gateway's baseline and sends requests until StopTraffic is called.
// selector is the gateway user name, such as "pool-shop". perSecond is the rate of requests on new
// connections; keep-alive clients add theirs.
func (e *Env) StartTraffic(ctx context.Context, selector string, perSecond float64) error {
	if err := e.recordBaseline(ctx); err != nil {
		return err
	}
	e.traffic = traffic.NewSource[request](ctx)
	c := client{gateway: e.Gateway.Address, token: e.Gateway.Token, selector: selector}
	interval := time.Duration(float64(time.Second) / perSecond)
	e.traffic.Pace(interval, math.MaxInt, func(int) request {
		p := planOf(e.sent.Add(1))
		target, release := e.site.reserve(p)
		defer release()
		return c.send(ctx, p, target)
	})

	var keptAlive atomic.Uint64
	for range keepAliveClients {
		k := &keepAliveClient{client: c, target: e.site.address}
		e.keepAlives = append(e.keepAlives, k)
		limiter := rate.NewLimiter(rate.Every(keepAliveDuration), 1) // matters only when requests fail at once
		e.traffic.Repeat(0, func() request {
			_ = limiter.Wait(ctx)
			return k.send(ctx, planOf(firstKeepAliveID+keptAlive.Add(1)))
		})
	}
	return nil
}

// Sent returns the number of requests started on new connections since StartTraffic.
func (e *Env) Sent() uint64 { return e.sent.Load() }

// StopTraffic starts no more requests and waits for those in flight.
func (e *Env) StopTraffic() {
	if e.traffic == nil {
		return
	}
	e.observed.requests = e.traffic.Stop()
	for _, k := range e.keepAlives {
		k.close()
	}
}
