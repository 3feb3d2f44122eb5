package robotsguard

import "github.com/egressfleet/egressfleet/internal/gateway/robots"

// DisallowsPaths reports whether the known file of an origin disallows any path. It does not block.
func (g *Guard) DisallowsPaths(origin robots.Origin) bool {
	file := g.cache.Lookup(origin, "").File
	return file != nil && file.HasDisallow()
}

// HasDelay reports whether a known file of a host sets a Crawl-delay.
func (g *Guard) HasDelay(host string) bool { return g.cache.Delay(host) > 0 }
