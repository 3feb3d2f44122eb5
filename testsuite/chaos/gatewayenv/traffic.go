package gatewayenv

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/time/rate"
)

// keepAliveClients is enough for several of them to be on the proxies that a scenario drains.
const keepAliveClients = 16

// traffic runs clients and collects their requests.
type traffic struct {
	stop    context.CancelFunc
	running sync.WaitGroup
	sent    atomic.Uint64 // by pace

	mu       sync.Mutex
	finished []request
}

// pace calls send at a fixed rate until ctx is done, however long the earlier calls take.
func (t *traffic) pace(ctx context.Context, perSecond float64, send func(n uint64) request) {
	t.running.Go(func() {
		const burst = 20 // makes up for scheduling delays
		for limiter := rate.NewLimiter(rate.Limit(perSecond), burst); limiter.Wait(ctx) == nil; {
			n := t.sent.Add(1)
			t.running.Go(func() { t.record(send(n)) })
		}
	})
}

func (t *traffic) record(r request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.finished = append(t.finished, r)
}

// requests returns the finished requests, in the order in which they finished.
func (t *traffic) requests() []request {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.finished)
}

// finish starts no more requests and waits for those in flight.
func (t *traffic) finish() {
	t.stop()
	t.running.Wait()
}

// StartTraffic records the gateway's baseline and sends requests until StopTraffic is called.
// selector is the gateway user name, such as "pool-shop". perSecond is the rate of requests on new
// connections; keep-alive clients add theirs.
func (e *Env) StartTraffic(ctx context.Context, selector string, perSecond float64) error {
	if err := e.recordBaseline(ctx); err != nil {
		return err
	}
	pacing, stop := context.WithCancel(ctx)
	t := &traffic{stop: stop}
	e.traffic = t
	c := client{gateway: e.Gateway.Address, token: e.Gateway.Token, selector: selector}
	t.pace(pacing, perSecond, func(id uint64) request {
		p := planOf(id)
		target, release := e.site.reserve(p)
		defer release()
		return c.send(ctx, p, target)
	})
	var keptAlive atomic.Uint64
	for range keepAliveClients {
		t.running.Go(func() {
			k := &keepAliveClient{client: c, target: e.site.address}
			defer k.close()
			// The limiter only matters when requests fail at once.
			for limiter := rate.NewLimiter(rate.Every(keepAliveDuration), 1); limiter.Wait(pacing) == nil; {
				t.record(k.send(ctx, planOf(firstKeepAliveID+keptAlive.Add(1))))
			}
		})
	}
	return nil
}

// Sent returns the number of requests started on new connections since StartTraffic.
func (e *Env) Sent() uint64 { return e.traffic.sent.Load() }

// StopTraffic starts no more requests and waits for those in flight.
func (e *Env) StopTraffic() {
	if e.traffic == nil {
		return
	}
	e.traffic.finish()
	e.observed.requests = e.traffic.requests()
}
