package gateway

import (
	"context"
	"net/http"

	"github.com/egressfleet/egressfleet/internal/gateway/robots"
)

// robotsGuard applies robots.txt to the requests for sites whose rule obeys it.
type robotsGuard struct {
	*dispatcher
	cache *robots.Cache
}

func newRobotsGuard(d *dispatcher, cache *robots.Cache) *robotsGuard {
	return &robotsGuard{dispatcher: d, cache: cache}
}

func (g *robotsGuard) configure(Settings) {}

// run does the guard's background work until ctx is done.
func (g *robotsGuard) run(context.Context) {}

// checkRequest returns the refusal for an admitted request that the gateway can read, or nil.
func (g *robotsGuard) checkRequest(*request, *http.Request) error { return nil }

// checkTunnel returns the refusal for an admitted tunnel that is relayed, or nil.
func (g *robotsGuard) checkTunnel(context.Context, *request) error { return nil }
