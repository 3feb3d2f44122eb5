package closing

import (
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
)

// instance identifies one instance of a fleet proxy. The proxy keeps its name when that is replaced.
type instance struct {
	namespace, name, ip string
	createdAt           int64
}

func instanceOf(p *v1.Proxy) instance {
	return instance{p.Metadata.Namespace, p.Metadata.Name, p.Status.IP, p.Status.InstanceCreatedAt.UnixMilli()}
}

// drains returns the proxy of every instance in the view, of which most do not drain. The balancer is of no use here,
// because it omits draining proxies.
func (c *Tracker) drains() (proxies map[instance]*v1.Proxy, stale bool) {
	if c.opts.View == nil {
		return nil, false
	}
	state, ok := c.opts.View.Current()
	if !ok {
		return nil, false
	}
	proxies = make(map[instance]*v1.Proxy, len(state.Proxies))
	for _, p := range state.Proxies {
		proxies[instanceOf(p)] = p
	}
	return proxies, state.Stale
}

// followDrain updates drainEnd, since a drain can be extended, shortened or cancelled.
//
// The extension for a response applies only to a tunnel that has such a response itself, and only until it falls idle.
// The others close as if there were none, or their clients would go on sending requests through a retired exit.
func (t *openTunnel) followDrain(proxies map[instance]*v1.Proxy, now time.Time) {
	if t.Ticket.Exit().Resource == nil {
		return
	}
	p, exists := proxies[instanceOf(t.Ticket.Exit().Resource)]
	if !exists {
		if t.drainEnd.After(now) {
			t.drainEnd = now // the drain was ended early
		}
		return
	}

	extended := p.DrainExtended() && t.needsExtension()
	t.overtime = extended && !now.Before(p.DrainTimeoutEnd())
	t.drainEnd = p.DrainTimeoutEnd()
	if extended {
		t.drainEnd = p.Status.DrainUntil
	}
}

// needsExtension reports whether the tunnel carries a long response, or the last one that may follow it.
func (t *openTunnel) needsExtension() bool {
	lasted, underWay := t.Closer.ResponseUnderWay()
	return underWay && (lasted >= longResponse || t.overtime)
}

// exitsOfBusyTunnels returns the exit of each tunnel that needs an extension, should that exit drain.
func (c *Tracker) exitsOfBusyTunnels() (exits []*balancer.Candidate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for t := range c.tunnels {
		if t.needsExtension() {
			exits = append(exits, t.Ticket.Exit())
		}
	}
	return exits
}
