package gateway

import (
	"sync"

	"github.com/egressfleet/egressfleet/api/access"
)

// activeRequests tracks admitted requests, to limit and revoke them by token.
type activeRequests struct {
	limit int // per token; 0 is unlimited

	mu       sync.Mutex
	requests map[*request]*access.Grant // the grant follows edits of the token
	byToken  map[string]int
}

func newActiveRequests(limit int) *activeRequests {
	return &activeRequests{limit: limit, requests: map[*request]*access.Grant{}, byToken: map[string]int{}}
}

// add reports false if r's token is at its limit.
func (a *activeRequests) add(r *request) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.limit > 0 && a.byToken[r.grant.Name] >= a.limit {
		return false
	}
	a.requests[r] = r.grant
	a.byToken[r.grant.Name]++
	return true
}

func (a *activeRequests) remove(r *request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.requests[r] != nil {
		delete(a.requests, r)
		a.byToken[r.grant.Name]--
	}
}

func (a *activeRequests) each(f func(*request)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for r := range a.requests {
		f(r)
	}
}

// cancelRevoked cancels requests whose token was removed, or no longer allows their upstream.
func (a *activeRequests) cancelRevoked(tokens *access.File) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for r, old := range a.requests {
		select {
		case <-old.Over():
		default:
			continue
		}
		grant, m := tokens.Named(old.Name), r.exit.Load()
		switch {
		case old.Removed(), grant == nil, !grant.May(access.ScopeGateway), m != nil && !m.visibleTo(grant):
			r.cancel()
		case m != nil:
			a.requests[r] = grant
		}
	}
}
