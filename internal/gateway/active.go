package gateway

import (
	"context"
	"sync"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
)

// activeRequests tracks admitted requests, to limit and revoke them by token.
type activeRequests struct {
	slots *slotTable

	mu       sync.Mutex
	requests map[*request]*access.Grant // the grant follows edits of the token
}

func newActiveRequests(limit int) *activeRequests {
	return &activeRequests{
		slots:    &slotTable{limit: limit, tokens: map[string]*tokenSlots{}, byConn: map[*clientconn.Conn]*slot{}},
		requests: map[*request]*access.Grant{},
	}
}

// add fails if r's token stays at its limit. The caller must call remove in either case.
func (a *activeRequests) add(ctx context.Context, r *request) error {
	a.mu.Lock()
	a.requests[r] = r.grant
	a.mu.Unlock()
	return a.slots.acquire(ctx, r)
}

func (a *activeRequests) remove(r *request) {
	if r.protocol.isTunnel() && r.interception == nil { // a keep-alive connection holds its slot until it closes
		a.slots.forget(r.client)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.requests, r)
}

func (a *activeRequests) each(f func(*request)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for r := range a.requests {
		f(r)
	}
}

// cancelRevoked cancels requests whose token was removed, or no longer allows their upstream, and
// closes the idle connections of removed tokens.
func (a *activeRequests) cancelRevoked(tokens *access.File) {
	a.slots.closeRevoked(tokens)
	a.mu.Lock()
	defer a.mu.Unlock()
	for r, old := range a.requests {
		grant, m := currentGrant(tokens, old), r.exit.Load()
		switch {
		case grant == old:
		case grant == nil, m != nil && !m.VisibleTo(grant):
			r.cancel()
		case m != nil:
			a.requests[r] = grant
		}
	}
}

// currentGrant follows edits of old's token. It returns nil if the token may no longer use the gateway.
func currentGrant(tokens *access.File, old *access.Grant) *access.Grant {
	select {
	case <-old.Over():
	default:
		return old
	}
	grant := tokens.Named(old.Name)
	if old.Removed() || grant == nil || !grant.May(access.ScopeGateway) {
		return nil
	}
	return grant
}
