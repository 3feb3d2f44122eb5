package admission

import (
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

// This file keeps an exit's own errors from pausing a site.
//
// Over plain HTTP, a proxy that gets no response answers 502 or 504 itself. Package upstream recognises the pages of
// the usual proxies, but those of others look like the site's. A site that is down fails every request, whereas a
// faulty exit fails only its own. So such a status pauses the site only if it comes twice in a row, and not if both
// came through one exit while another was the last to be served.

// maxPlainSites is how many sites' latest responses are remembered. One that has been forgotten pauses a request later.
const maxPlainSites = 10_000

// IsProxyStatus reports whether a proxy answers with a status when it gets no response from a site.
func IsProxyStatus(status int) bool {
	return status == http.StatusBadGateway || status == http.StatusGatewayTimeout
}

// plainResponses is what a site's latest responses over plain HTTP have shown. Each field is an exit's ID, or empty.
type plainResponses struct {
	servedBy string // the latest to get any other status; cleared once a second exit has failed
	failedBy string // the latest to get a proxy's status since
}

// fail returns the state after an exit has answered with a proxy's status, and whether that is taken for the site's.
func (p plainResponses) fail(exitID string) (next plainResponses, isFromSite bool) {
	switch {
	case p.failedBy == "":
		return plainResponses{servedBy: p.servedBy, failedBy: exitID}, false
	case p.failedBy != exitID:
		return plainResponses{failedBy: exitID}, true
	default:
		anotherWasServed := p.servedBy != "" && p.servedBy != exitID
		return p, !anotherWasServed
	}
}

// plainSites holds plainResponses by site. It is safe for concurrent use.
type plainSites struct {
	mu     sync.Mutex
	latest *lru.Cache[string, *plainResponses]
}

func (ps *plainSites) note(site, exitID string, status int) (isFromSite bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	latest, found := ps.latest.Get(site)
	if !found {
		latest = new(plainResponses)
		ps.latest.Add(strings.Clone(site), latest)
	}
	if !IsProxyStatus(status) {
		*latest = plainResponses{servedBy: exitID}
		return true
	}
	*latest, isFromSite = latest.fail(exitID)
	return isFromSite
}

// MayBeExitsError must be called once for each response over plain HTTP, because it compares a response with those
// before. It reports whether the response would pause the whole site, although the exit itself may have sent it. Such a
// response must not be passed to Observe.
func (s *Site) MayBeExitsError(exitID string, resp *http.Response) bool {
	s = s.Current()
	pausesOnProxyStatus := s.Rule.IsRateLimit(http.StatusBadGateway) || s.Rule.IsRateLimit(http.StatusGatewayTimeout)
	if !pausesOnProxyStatus || s.Rule.Backoff != siterule.BackoffSite {
		return false
	}
	isFromSite := s.controller.plainSites.note(s.Name, exitID, resp.StatusCode)
	retryAfter, isLimit := RateLimitOf(s.Rule, resp, time.Now())
	return isLimit && !isFromSite && retryAfter == 0
}
