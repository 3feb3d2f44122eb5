package digitalocean

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/digitalocean/godo"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const (
	pageSize = 200 // the API's maximum
	// maxPasses limits the readings of a list of several pages.
	maxPasses = 4
	// namePrefix starts every result of providers.NameFromUID.
	namePrefix = "proxy-"
)

// ListByTag implements providers.Provider.
func (p *Provider) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	inventory, err := p.Inventory(ctx)
	return inventory.Instances, err
}

// Inventory implements providers.Inventorier. It reads all of the team's Droplets, because a listing by
// tag would miss a new one. It also maintains the shared resources, and sweeps tags.
func (p *Provider) Inventory(ctx context.Context) (providers.Inventory, error) {
	droplets, err := p.listDroplets(ctx)
	if err == nil {
		err = p.maintain(ctx, !slices.ContainsFunc(droplets, p.owns))
	}
	if err != nil {
		return providers.Inventory{}, p.fail(ctx, providers.OpList, "", err)
	}
	all := p.inventoryOf(droplets, p.knownIntents())
	p.reporter.Success(ctx, providers.OpList, "", slog.Int("instances", len(all.Instances)))
	return all, nil
}

func (p *Provider) owns(d godo.Droplet) bool { return marksOf(d.Tags).installation == p.installation }

// inventoryOf reports a create as pending while its Droplet may still appear or get its tags. A Droplet
// that has an intent and never got them is a leftover.
func (p *Provider) inventoryOf(droplets []godo.Droplet, intents map[string]time.Time) (all providers.Inventory) {
	for _, d := range droplets {
		m := marksOf(d.Tags)
		_, intended := intents[d.Name]
		unmarkedWithOurName := m.installation == "" && (intended || strings.HasPrefix(d.Name, namePrefix))
		mayBeOurs := p.owns(d) || unmarkedWithOurName
		switch {
		case mayBeOurs && !m.complete && p.age(&d) <= tagDeadline:
			all.Pending = append(all.Pending, idOf(&d))
		case p.owns(d):
			all.Instances = append(all.Instances, instanceOf(&d))
		case mayBeOurs && intended:
			all.Leftovers = append(all.Leftovers, providers.Leftover{
				ID: idOf(&d), Kind: "droplet", Installation: p.installation, CreatedAt: createdAt(&d),
			})
		}
	}
	all.Pending = append(all.Pending, p.requested(droplets, intents)...)
	all.Omitted = all.Pending
	return all
}

// requested names the recent intents that have no Droplet yet.
func (p *Provider) requested(droplets []godo.Droplet, intents map[string]time.Time) (entries []string) {
	for _, name := range slices.Sorted(maps.Keys(intents)) {
		appeared := slices.ContainsFunc(droplets, func(d godo.Droplet) bool { return d.Name == name })
		if !appeared && p.now().Sub(intents[name]) < settleTime {
			entries = append(entries, "droplets/requested/"+name)
		}
	}
	return entries
}

func byID(a, b godo.Droplet) int { return cmp.Compare(a.ID, b.ID) }

// listDroplets returns at least every Droplet that exists throughout the call, by ID.
//
// Pages are numbered, and their order is not specified. A pass skips a Droplet only if one that it has
// already read is deleted, and the next pass then lacks that one. So a pass is complete if the next has
// all of its Droplets.
func (p *Provider) listDroplets(ctx context.Context) (previous []godo.Droplet, _ error) {
	for pass := range maxPasses {
		droplets, pages, err := allPages(ctx, p.client.Droplets.List)
		slices.SortFunc(droplets, byID)
		droplets = slices.CompactFunc(droplets, func(a, b godo.Droplet) bool { return a.ID == b.ID })
		confirmed := pass > 0 && containsAll(droplets, previous)
		if err != nil || pages == 1 || confirmed {
			return droplets, err
		}
		previous = droplets
	}
	return nil, providerkit.Transientf("Droplets were deleted during each of %d readings of their list", maxPasses)
}

// containsAll reports whether sorted, which is ordered by ID, has each of wanted.
func containsAll(sorted, wanted []godo.Droplet) bool {
	for _, d := range wanted {
		if _, found := slices.BinarySearchFunc(sorted, d, byID); !found {
			return false
		}
	}
	return true
}

// listBooting may skip a Droplet between pages, which only costs a request.
func (p *Provider) listBooting(ctx context.Context) (map[int64]*godo.Droplet, error) {
	droplets, _, err := allPages(ctx, p.client.Droplets.List)
	booting := map[int64]*godo.Droplet{}
	for _, d := range droplets {
		if p.isBooting(&d) {
			booting[int64(d.ID)] = &d
		}
	}
	return booting, err
}

func (p *Provider) dropletsNamed(ctx context.Context, name string) ([]godo.Droplet, error) {
	droplets, response, err := p.client.Droplets.ListByName(ctx, name, &godo.ListOptions{PerPage: pageSize})
	slices.SortFunc(droplets, byID)
	return droplets, checkPage(response, err)
}

func (p *Provider) listTags(ctx context.Context) (names []string, _ error) {
	tags, _, err := allPages(ctx, p.client.Tags.List)
	for _, tag := range tags {
		names = append(names, tag.Name)
	}
	return names, err
}

func allPages[T any](
	ctx context.Context, list func(context.Context, *godo.ListOptions) ([]T, *godo.Response, error),
) (all []T, pages int, _ error) {
	var paging providerkit.Paging
	for {
		pages++
		page, response, err := list(ctx, &godo.ListOptions{Page: pages, PerPage: pageSize})
		if err := checkPage(response, err); err != nil {
			return nil, 0, err
		}
		all = append(all, page...)
		if len(page) == 0 || response.Links == nil || response.Links.IsLastPage() {
			return all, pages, nil
		}
		if err := paging.Continue(response.Links.Pages.Next, len(all)); err != nil {
			return nil, 0, err
		}
	}
}

// checkPage returns the error of a list request, or an error if the response is not a page.
func checkPage(response *godo.Response, err error) error {
	if err == nil && response.Meta == nil {
		return errNotTheAPI
	}
	return err
}
