package members

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"go.temporal.io/sdk/activity"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
	"github.com/egressfleet/egressfleet/internal/planner"
)

// banInterval is how often a worker reads the bans while its Pools are quiet.
const banInterval = 10 * time.Second

// banCache shares one read of the bans, or its failure, among all watches of a worker.
type banCache struct {
	mu   sync.Mutex
	last *banRead
}

type banRead struct {
	start  time.Time
	byExit map[string]map[string]int64
	err    error
}

// get returns the outcome of a read that started at since or later. Callers must not modify it.
func (c *banCache) get(ctx context.Context, from Fleet, since time.Time) (map[string]map[string]int64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil || c.last.start.Before(since) || time.Since(c.last.start) >= banInterval {
		c.last = &banRead{start: time.Now()}
		// The read has its own timeout, and other watches share it, so the end of this one must not fail it.
		if c.last.byExit, c.last.err = from.BansByExit(context.WithoutCancel(ctx)); c.last.err != nil {
			activity.GetLogger(ctx).Warn("failed to read the bans", "error", c.last.err)
		}
	}
	return c.last.byExit, c.last.err
}

// readBans returns the bans on the members' exits as of since or later, and the banned members. The
// list is nil if the bans cannot be read.
func (a *Activities) readBans(
	ctx context.Context, members memberSet, since time.Time,
) (list *planner.BanList, banned []string) {
	list = &planner.BanList{}
	if len(members) == 0 {
		return list, nil
	}
	byExit, err := a.bans.get(ctx, a.Fleet, since)
	if err != nil {
		return nil, nil
	}
	now := time.Now().Unix()
	for name, p := range members {
		if p == nil {
			continue
		}
		exit := cmp.Or(p.Status.EgressIP, p.Status.IP)
		for domain, until := range byExit[exit] {
			// Any client that can signal the feedback workflow can store text that is not a host.
			if host, err := hostname.Parse(domain); err == nil && until > now {
				list.Add(host.Site(), exit, until)
				banned = append(banned, name)
			}
		}
	}
	slices.Sort(banned)
	return list, slices.Compact(banned)
}
