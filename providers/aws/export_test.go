package aws

import (
	"context"
	"net/http"
	"reflect"
	"time"
)

// PollQuickly shortens the waits for EC2's lag.
func (p *Provider) PollQuickly() { p.poll.interval = time.Millisecond }

type observingTransport struct {
	observe func(context.Context)
	next    http.RoundTripper
}

func (t observingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	t.observe(r.Context())
	return t.next.RoundTrip(r)
}

// ObserveRequests passes the context of every later request to observe.
func (p *Provider) ObserveRequests(observe func(context.Context)) {
	p.ec2 = newEC2API(p.settings, p.credentials, observingTransport{observe, p.pool})
}

// ActionCount returns the number of EC2 actions that the provider can call.
func ActionCount() int { return reflect.TypeFor[ec2API]().NumField() }
