package runport

import (
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// maxServedExits is ample, because a link is followed soon after its page.
const maxServedExits = 4_000

// servedExits has the exit that each site has served last.
type servedExits = lru.Cache[string, string]

// countAccess adds one response of a site to its runlink.Denials. None counts until the site has served a request. It
// needs the lock.
func (p *Port) countAccess(site, exitID string, response runlink.Responses) {
	if p.served == nil {
		p.served = lru.New[string, string](maxServedExits)
	}
	last, hasServed := p.served.Get(site)
	if exitID == last {
		p.traffic.AddDenials(site, runlink.Denials{SameExit: response})
		return
	}
	if hasServed {
		p.traffic.AddDenials(site, runlink.Denials{OtherExit: response})
	}
	if response.Served > 0 {
		p.served.Add(strings.Clone(site), exitID)
	}
}
