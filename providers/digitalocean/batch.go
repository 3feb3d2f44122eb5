package digitalocean

import (
	"context"
	"slices"
	"time"

	"github.com/digitalocean/godo"
)

const (
	// batchBacklog is the number of recent requests from which Gets are batched.
	batchBacklog = 20
	// batchDelay is how long a batch collects its Gets.
	batchDelay = 4 * time.Second
	// protectedTTL outlasts the interval at which a running proxy is read.
	protectedTTL = 24 * time.Hour
)

// getInBatch returns the Droplet if it is still running behind its firewall, and otherwise nil, which
// proves nothing.
//
// A Get of a running Droplet takes two requests, and a draining proxy is read every 10 s. A large Pool
// would spend the whole rate limit on that, and never get to its deletes. So while requests are scarce,
// these Gets share two listings. Those begin only after the last Get has joined, so no answer is older
// than its call.
func (p *Provider) getInBatch(ctx context.Context, number int) (*godo.Droplet, error) {
	if _, ok := p.protected.Get(p.now(), number); !ok || p.budget.backlog(p.now()) < batchBacklog {
		return nil, nil
	}
	const key = ""
	batch := p.batches.DoChan(key, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxWaitInChange) // others depend on it
		defer cancel()
		_ = p.sleep(ctx, batchDelay) // the listing reports a timeout
		p.batches.Forget(key)
		return p.listProtected(ctx)
	})
	select {
	case result := <-batch:
		droplets, _ := result.Val.(map[int]*godo.Droplet)
		return droplets[number], result.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// listProtected returns the active Droplets that a firewall selects, without a pending change for them.
func (p *Provider) listProtected(ctx context.Context) (map[int]*godo.Droplet, error) {
	firewalls, _, err := allPages(ctx, p.client.Firewalls.List)
	if err != nil {
		return nil, err
	}
	droplets, _, err := allPages(ctx, p.client.Droplets.List)
	protected := map[int]*godo.Droplet{}
	for _, d := range droplets {
		covers := func(f godo.Firewall) bool {
			return slices.ContainsFunc(f.Tags, func(tag string) bool { return slices.Contains(d.Tags, tag) }) &&
				!slices.ContainsFunc(f.PendingChanges, func(c godo.PendingChange) bool { return c.DropletID == d.ID })
		}
		if d.Status == statusActive && slices.ContainsFunc(firewalls, covers) {
			protected[d.ID] = &d
		}
	}
	return protected, err
}
