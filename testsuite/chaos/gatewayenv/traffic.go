package gatewayenv

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/time/rate"
)

// traffic starts requests at a fixed rate, however long the earlier ones take.
type traffic struct {
	stop    context.CancelFunc
	running sync.WaitGroup
	sent    atomic.Uint64

	mu       sync.Mutex
	finished []request
}

// StartTraffic records the gateway's baseline and sends requests until StopTraffic is called.
// selector is the gateway user name, such as "pool-shop".
func (e *Env) StartTraffic(ctx context.Context, selector string, perSecond float64) error {
	if err := e.recordBaseline(ctx); err != nil {
		return err
	}
	pacing, stop := context.WithCancel(ctx)
	t := &traffic{stop: stop}
	e.traffic = t
	c := client{gateway: e.Gateway.Address, token: e.Gateway.Token, selector: selector}
	t.running.Go(func() {
		const burst = 20 // makes up for scheduling delays
		for limiter := rate.NewLimiter(rate.Limit(perSecond), burst); limiter.Wait(pacing) == nil; {
			p := planOf(t.sent.Add(1))
			target, release := e.site.reserve(p)
			t.running.Go(func() {
				defer release()
				r := c.send(ctx, p, target)
				t.mu.Lock()
				defer t.mu.Unlock()
				t.finished = append(t.finished, r)
			})
		}
	})
	return nil
}

// Sent returns the number of requests started since StartTraffic.
func (e *Env) Sent() uint64 { return e.traffic.sent.Load() }

// StopTraffic starts no more requests and waits for those in flight.
func (e *Env) StopTraffic() {
	if e.traffic == nil {
		return
	}
	e.traffic.stop()
	e.traffic.running.Wait()
	e.observed.requests = e.traffic.finished
}
