package hetzner

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
	"golang.org/x/sync/semaphore"
)

const (
	// listingTTL is half of the workflow's polling interval.
	listingTTL = 5 * time.Second
	// minBooting is the number of booting servers from which a listing saves requests.
	minBooting = 3
	// trackingTTL forgets a server that another worker polled to the end of its boot.
	trackingTTL = time.Minute
)

// bootCache lets the Gets of booting servers share a listing. It only ever shows that a server is
// still booting, so a stale entry delays the workflow by one poll. Any other state, and absence,
// comes from a request for that server.
type bootCache struct {
	refresh *semaphore.Weighted

	mu       sync.Mutex
	tracked  map[int64]time.Time      // when each server was last seen booting
	listed   map[int64]*hcloud.Server // each entry answers one Get
	listedAt time.Time
}

// track records whether a server is booting, and discards its older entry in the listing.
func (c *bootCache) track(now time.Time, number int64, booting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.listed, number)
	delete(c.tracked, number)
	maps.DeleteFunc(c.tracked, func(_ int64, seen time.Time) bool { return now.Sub(seen) > trackingTTL })
	if booting {
		c.tracked[number] = now
	}
}

// take removes and returns a server's entry. Without one, stale reports whether a new listing is
// worth its request.
func (c *bootCache) take(now time.Time, number int64) (server *hcloud.Server, stale bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.tracked[number]; !ok {
		return nil, false
	}
	if now.Sub(c.listedAt) >= listingTTL {
		return nil, len(c.tracked) >= minBooting
	}
	if server = c.listed[number]; server != nil {
		c.tracked[number] = now
		delete(c.listed, number)
	}
	return server, false
}

func (c *bootCache) store(at time.Time, servers map[int64]*hcloud.Server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listed, c.listedAt = servers, at
}

func (p *Provider) isBooting(server *hcloud.Server) bool {
	return p.young(server) &&
		(server.Status == hcloud.ServerStatusInitializing || server.Status == hcloud.ServerStatusStarting)
}

// listedAsBooting returns the server if a recent listing shows it booting, and otherwise nil.
func (p *Provider) listedAsBooting(ctx context.Context, number int64) (*hcloud.Server, error) {
	if server, stale := p.booting.take(p.now(), number); !stale {
		return server, ctx.Err()
	}
	if err := p.booting.refresh.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer p.booting.refresh.Release(1)
	if server, stale := p.booting.take(p.now(), number); !stale {
		return server, nil
	}
	// An entry that is skipped between pages only costs a request.
	servers, err := p.client.Server.AllWithOpts(ctx, hcloud.ServerListOpts{
		ListOpts: p.listOpts(), Status: []hcloud.ServerStatus{hcloud.ServerStatusInitializing, hcloud.ServerStatusStarting},
	})
	listed := map[int64]*hcloud.Server{}
	for _, server := range servers {
		if p.isBooting(server) {
			listed[server.ID] = server
		}
	}
	p.booting.store(p.now(), listed) // also after a failure, so that waiting Gets do not repeat it in turn
	server, _ := p.booting.take(p.now(), number)
	return server, err
}
