package hetzner

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

const pageSize = 50 // the API's maximum

// errNotTheAPI keeps a gateway's empty JSON from proving that a server is gone.
var errNotTheAPI = errors.New("the response is not from the Hetzner Cloud API; check the setting endpoint")

// ListByTag implements providers.Provider. It also maintains the firewalls and the SSH key.
func (p *Provider) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	servers, err := p.listServers(ctx)
	if err != nil {
		return nil, p.fail(ctx, providers.OpList, "", err)
	}
	var instances []providers.Instance
	for _, number := range slices.Sorted(maps.Keys(servers)) {
		if server := servers[number]; p.owns(server.Labels) {
			instances = append(instances, p.instance(server))
		}
	}
	if !upkeep.IsSkipped(ctx) {
		p.reconcile(ctx, len(instances) == 0)
	}
	p.reporter.Success(ctx, providers.OpList, "", slog.Int("instances", len(instances)))
	return instances, nil
}

// Inventory implements providers.Inventorier. A server's disk and address never outlive it, and a
// listing is complete or fails.
func (p *Provider) Inventory(ctx context.Context) (providers.Inventory, error) {
	instances, err := p.ListByTag(ctx)
	return providers.Inventory{Instances: instances}, err
}

func (p *Provider) listOpts() hcloud.ListOpts {
	return hcloud.ListOpts{LabelSelector: p.selector(), PerPage: pageSize}
}

// listServers returns at least every server that exists throughout the call. Pages are numbered, so
// a delete moves later entries to earlier pages. In order of ID nothing moves the other way, and
// reading from the last page to the first therefore skips none.
func (p *Provider) listServers(ctx context.Context) (map[int64]*hcloud.Server, error) {
	servers := map[int64]*hcloud.Server{}
	read := func(number int) (*hcloud.Pagination, error) {
		opts := hcloud.ServerListOpts{ListOpts: p.listOpts(), Sort: []string{"id:asc"}}
		opts.Page = number
		page, response, err := p.client.Server.List(ctx, opts)
		if err := checkPage(response, err); err != nil {
			return nil, err
		}
		for _, server := range page {
			servers[server.ID] = server
		}
		return response.Meta.Pagination, nil
	}

	last := 1
	for {
		pagination, err := read(last)
		if err != nil {
			return nil, err
		}
		if pagination.NextPage == 0 {
			break
		}
		if pagination.NextPage <= last {
			return nil, providerkit.ErrRepeatedPage
		}
		last = max(pagination.NextPage, pagination.LastPage) // last_page may be null
		if err := providerkit.CheckListing(last, len(servers)); err != nil {
			return nil, err
		}
	}

	for number := last - 1; number > 0; number-- {
		if err := providerkit.CheckListing(last, len(servers)); err != nil {
			return nil, err
		}
		if _, err := read(number); err != nil {
			return nil, err
		}
	}
	return servers, nil
}

// allPages returns every entry of a list. Unlike the SDK's All methods, it does not take a
// gateway's empty JSON for an empty list.
func allPages[T any](list func(hcloud.ListOpts) ([]T, *hcloud.Response, error)) (all []T, _ error) {
	var paging providerkit.Paging
	for number := 1; ; number++ {
		page, response, err := list(hcloud.ListOpts{Page: number, PerPage: pageSize})
		if err := checkPage(response, err); err != nil {
			return nil, err
		}
		all = append(all, page...)
		next := response.Meta.Pagination.NextPage
		if next == 0 {
			return all, nil
		}
		if err := paging.Continue(strconv.Itoa(next), len(all)); err != nil {
			return nil, err
		}
	}
}

// checkPage returns the error of a list request, or an error if the response is not a page.
func checkPage(response *hcloud.Response, err error) error {
	if err == nil && response.Meta.Pagination == nil {
		return errNotTheAPI
	}
	return err
}
