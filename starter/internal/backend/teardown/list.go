package teardown

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
)

// Gaps is what a listing does not cover.
type Gaps struct {
	Unread  []string // locations or IDs
	Pending []string // creates whose outcome is not known yet
	// Refusal is set if the credentials do not admit one of Unread, as with a region that a new account may not use.
	Refusal string
}

// Err returns nil if the listing is complete.
func (g Gaps) Err() error {
	switch {
	case g.Refusal != "":
		return retry.Final(fmt.Errorf("cannot read %s: %s", strings.Join(g.Unread, ", "), g.Refusal))
	case len(g.Unread) > 0:
		return errors.New("cannot read " + strings.Join(g.Unread, ", "))
	case len(g.Pending) > 0:
		return errors.New("these creates have not finished: " + strings.Join(g.Pending, ", "))
	default:
		return nil
	}
}

// Resources is what a backend lists for one installation.
type Resources struct {
	Instances []providers.Instance
	Leftovers []providers.Instance // such as disks; they have only an ID, a UID, an owner and a time of creation
	Gaps
}

// all has each ID once. The disk of an unfinished create can have the ID of its instance, whose delete covers both.
func (r Resources) all() []providers.Instance {
	isInstance := make(map[string]bool, len(r.Instances))
	for _, i := range r.Instances {
		isInstance[i.ID] = true
	}
	leftovers := slices.DeleteFunc(slices.Clone(r.Leftovers), func(l providers.Instance) bool { return isInstance[l.ID] })
	return slices.Concat(r.Instances, leftovers)
}

// List returns the resources of p. A location that cannot be read is a gap only if mayHaveUsed says so.
func List(ctx context.Context, p providers.Provider, mayHaveUsed func(location string) bool) (Resources, error) {
	full, ok := providers.As[providers.Inventorier](p)
	if !ok {
		instances, err := p.ListByTag(ctx)
		return Resources{Instances: instances}, err
	}
	inventory, err := full.Inventory(ctx)
	unread := slices.DeleteFunc(slices.Clone(inventory.Omitted), func(entry string) bool {
		return slices.Contains(inventory.Pending, entry) || !mayHaveUsed(entry)
	})
	r := Resources{
		Instances: inventory.Instances,
		Gaps:      Gaps{Unread: unread, Pending: inventory.Pending, Refusal: refusalOf(ctx, p, unread)},
	}
	for _, l := range inventory.Leftovers {
		r.Leftovers = append(r.Leftovers, providers.Instance{ID: l.ID, UID: l.UID, Owner: l.Owner, CreatedAt: l.CreatedAt})
	}
	return r, err
}

// refusalOf asks the provider's check, because a listing does not say why it has omitted a location.
func refusalOf(ctx context.Context, p providers.Provider, unread []string) string {
	checker, ok := providers.As[providers.Checker](p)
	if !ok || len(unread) == 0 {
		return ""
	}
	for _, s := range checker.Check(ctx) {
		isRefused := s.Reason == providers.ReasonUnauthorized || s.Reason == providers.ReasonForbidden
		isUnread := slices.ContainsFunc(unread, func(location string) bool { return path.Base(location) == s.Target })
		if isRefused && isUnread {
			return cmp.Or(s.Message, s.Reason)
		}
	}
	return ""
}
