package closing

import (
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// instance identifies one instance of a fleet proxy. The proxy keeps its name when that is replaced.
type instance struct {
	namespace, name, ip string
	createdAt           int64
}

func instanceOf(p *v1.Proxy) instance {
	return instance{p.Metadata.Namespace, p.Metadata.Name, p.Status.IP, p.Status.InstanceCreatedAt.UnixMilli()}
}

// drains returns every instance in the view with the end of its drain, which is zero for most. The
// balancer is of no use here, because it omits draining proxies.
func (c *Tracker) drains() (ends map[instance]time.Time, stale bool) {
	if c.opts.View == nil {
		return nil, false
	}
	state, ok := c.opts.View.Current()
	if !ok {
		return nil, false
	}
	ends = make(map[instance]time.Time, len(state.Proxies))
	for _, p := range state.Proxies {
		ends[instanceOf(p)] = p.Status.DrainUntil
	}
	return ends, state.Stale
}

// followDrain updates drainEnd, since a drain can be extended, shortened or cancelled.
func (t *openTunnel) followDrain(drains map[instance]time.Time, now time.Time) {
	if t.Ticket.Exit().Resource == nil {
		return
	}
	if end, exists := drains[instanceOf(t.Ticket.Exit().Resource)]; exists {
		t.drainEnd = end
	} else if t.drainEnd.After(now) {
		t.drainEnd = now // the drain was ended early
	}
}
