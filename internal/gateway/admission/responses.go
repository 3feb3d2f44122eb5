package admission

import (
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
)

// NoteUpgraded records that the site has switched protocols, so that what follows is no response.
func (t *Ticket) NoteUpgraded() { t.upgraded.Store(true) }

// ExitsWithResponses returns the exit of each HTTP request that is at least minAge old, and awaits or receives its
// response. Relayed tunnels are left out, because only their relay can tell.
func (c *Controller) ExitsWithResponses(minAge time.Duration) (exits []*balancer.Candidate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for t := range c.tickets {
		exit := t.Exit()
		usesExit := exit != nil && !t.choosing.Load()
		isHTTP := !t.request.Tunnel && !t.upgraded.Load()
		if usesExit && isHTTP && time.Since(t.created) >= minAge {
			exits = append(exits, exit)
		}
	}
	return exits
}
