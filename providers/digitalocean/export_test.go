package digitalocean

import (
	"context"
	"net/http"
	"time"
)

// MarkTags returns the mark tags of a Droplet. Each call has a new nonce.
var MarkTags = markTags

// IntentTag returns the tag that precedes the create of a name.
var IntentTag = intentTag

// SetClock replaces the provider's clock. Call it before any other method.
func (p *Provider) SetClock(now func() time.Time, sleep func(context.Context, time.Duration) error) {
	p.now, p.sleep = now, sleep
}

// SetCallTimeout changes callTimeout. No call may be in progress.
func (p *Provider) SetCallTimeout(d time.Duration) { p.transport.Timeout = d }

// WrapTransport puts a round tripper between the provider and the network. No call may be in progress.
func (p *Provider) WrapTransport(wrap func(next http.RoundTripper) http.RoundTripper) {
	p.transport.Next = wrap(p.transport.Next)
}

// ObserveRequests passes the context of each later request to observe.
func (p *Provider) ObserveRequests(observe func(context.Context)) {
	p.WrapTransport(func(next http.RoundTripper) http.RoundTripper { return observer{observe, next} })
}

type observer struct {
	observe func(context.Context)
	next    http.RoundTripper
}

func (o observer) RoundTrip(r *http.Request) (*http.Response, error) {
	o.observe(r.Context())
	return o.next.RoundTrip(r)
}
