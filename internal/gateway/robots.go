package gateway

import (
	"context"
	"fmt"
	"net/http"

	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/robotsguard"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// checkRobotsPage returns the refusal for an admitted request that the gateway can read, or nil.
func (d *dispatcher) checkRobotsPage(r *request, req *http.Request) error {
	if !r.site.Rule.ObeysRobots {
		return nil
	}
	return d.robots.CheckPage(req.Context(), d.robotsRequest(r), relay.PathAndQuery(req))
}

// checkRobotsTunnel returns the refusal for an admitted tunnel that is relayed, or nil.
func (d *dispatcher) checkRobotsTunnel(ctx context.Context, r *request) error {
	if !r.site.Rule.ObeysRobots {
		return nil
	}
	return d.robots.CheckTunnel(ctx, d.robotsRequest(r))
}

// reviewRobots closes r if it is an open tunnel that would now be refused. It is called each second for every request,
// and must not block.
func (d *dispatcher) reviewRobots(r *request) {
	if !d.robots.InUse() {
		return
	}
	isRelayed := r.protocol.isTunnel() && r.ticket.Exit() != nil
	if !isRelayed || !r.site.Current().Rule.ObeysRobots {
		return
	}
	if allowed := d.robots.ReviewTunnel(d.robotsRequest(r)); !allowed {
		r.ticket.Cancel()
	}
}

func (d *dispatcher) robotsRequest(r *request) robotsguard.Request {
	return robotsguard.Request{
		Origin:      r.origin(),
		Requester:   robots.Requester(fmt.Sprintf("%q %v %t", r.grant.Name, r.name.Selector, r.failOnPause)),
		Fetcher:     &robotsFetcher{dispatcher: d, waiting: r},
		FailOnPause: r.failOnPause,
		AddWait:     r.addWait,
	}
}

// origin returns whose robots.txt applies to r. A relayed tunnel does not show its scheme, so its port decides.
func (r *request) origin() robots.Origin {
	origin := robots.Origin{Target: r.destination.Target, TLS: r.overTLS()}
	if r.protocol.isTunnel() {
		origin.TLS = origin.Port != httpPort
	}
	return origin
}
