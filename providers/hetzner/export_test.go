package hetzner

import (
	"context"
	"net/http"
	"time"
)

// SetClock replaces the provider's clock. Call it before any other method.
func (p *Provider) SetClock(now func() time.Time) { p.now = now }

// SetCallTimeout changes callTimeout. No call may be in progress.
func (p *Provider) SetCallTimeout(d time.Duration) { p.transport.Timeout = d }

// ObserveRequests passes the context of each later request to observe.
func (p *Provider) ObserveRequests(observe func(context.Context)) {
	p.transport.Next = observer{observe, p.transport.Next}
}

type observer struct {
	observe func(context.Context)
	next    http.RoundTripper
}

func (o observer) RoundTrip(r *http.Request) (*http.Response, error) {
	o.observe(r.Context())
	return o.next.RoundTrip(r)
}

// LookupIsAwaited reports whether a call is waiting for another's firewall requests. A semaphore
// refuses even a weight of zero while it has waiters.
func (p *Provider) LookupIsAwaited() bool { return !p.lookup.TryAcquire(0) }
