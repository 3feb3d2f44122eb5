package cleanup

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// unusedListTimeout is how long a provider that the runs have not used may delay their end.
const unusedListTimeout = 10 * time.Second

// settleUnused reports whether t needs no sweep, because the runs have sent it no create. Such a provider gets one
// listing, which may fail. If it is still withheld, nothing is deleted there, whatever that listing shows.
func (c *cleaner) settleUnused(ctx context.Context, t *target) (isSettled bool) {
	if !c.flags.Has(t.Name, supervision.Unused) {
		return false
	}
	isWithheld := c.flags.Has(t.Name, supervision.Withheld)
	// The flag misses an instance that was adopted, or that the worker of an older release has created.
	mayKnowUsersInstances := isWithheld && c.hadDatabase
	if c.knowsInstanceOn(t.Name) && !mayKnowUsersInstances {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, unusedListTimeout)
	defer cancel()
	query := inventory.Query{Types: c.types, Installation: c.installation, Backends: []statedir.Backend{t.Backend}}
	listing := query.List(ctx)
	if listing.Err() == nil && !isWithheld {
		return false
	}

	if err := listing.Err(); err != nil {
		c.logf("warning: %v; the run has created nothing there", err)
	}
	others := slices.DeleteFunc(listing.Instances(), func(r inventory.Resource) bool {
		return c.isOnAnotherProvider(r.UID, t.Name)
	})
	if len(others) > 0 {
		c.logf("the run has not created these instances, so they are still running%s:\n%s",
			inventory.Billing(others), strings.TrimRight(inventory.Table(others), "\n"))
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.unswept = append(c.unswept, t.Name)
	if len(others) > 0 && !c.hadDatabase {
		c.hasSpared = true
	}
	return true
}

func (c *cleaner) knowsInstanceOn(provider string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.record.Left, func(i statedir.KnownInstance) bool { return i.Provider == provider })
}

// isOnAnotherProvider matters if two providers share an account, and so list each other's instances.
func (c *cleaner) isOnAnotherProvider(uid, provider string) bool {
	for _, p := range c.proxies {
		if p.Metadata.UID == uid {
			return p.Spec.Provider != provider
		}
	}
	return false
}
