package hetzner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const (
	maxUserData = 32 << 10
	// stockoutTTL is how long an offer without capacity is skipped. A large Pool would otherwise
	// spend the request budget on rejected creates.
	stockoutTTL = time.Minute
)

// offer is a server type in a location.
type offer struct{ machineType, location string }

// Create implements providers.Provider. It usually takes one request: names are unique in a
// project, so the name is looked up only after a rejection.
func (p *Provider) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	server, err := p.create(ctx, req)
	if err != nil {
		return "", p.fail(ctx, providers.OpCreate, "", err)
	}
	id := idOf(server)
	p.reporter.Success(ctx, providers.OpCreate, id, slog.Int("cloudInitBytes", len(req.CloudInit)))
	return id, nil
}

func (p *Provider) create(ctx context.Context, req providers.CreateRequest) (_ *hcloud.Server, err error) {
	if err := providerkit.CheckRequest(req); err != nil {
		return nil, err
	}
	if req.Placement, err = p.settings.resolvePlacement(req.Placement); err != nil {
		return nil, err
	}
	if err := providerkit.CheckUserData(req.CloudInit, maxUserData, providers.UserDataText); err != nil {
		return nil, err
	}
	if err := p.creates.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer p.creates.Release(1)
	server, createErr := p.submit(ctx, req)
	if createErr == nil || classify(createErr) == providers.ErrTransient && codeOf(createErr) == "" {
		return server, createErr
	}
	// Any rejection can hide an earlier success. That server may, for example, have filled the quota.
	existing, _, err := p.client.Server.GetByName(ctx, req.Name)
	switch {
	case err != nil:
		return nil, err
	case existing == nil:
		return nil, createErr
	}
	return p.adopt(ctx, req, existing)
}

// adopt returns the server that has req's name, or replaces it if it failed in an earlier attempt.
func (p *Provider) adopt(
	ctx context.Context, req providers.CreateRequest, server *hcloud.Server,
) (*hcloud.Server, error) {
	inst, managed := codec.Instance(server.Labels)
	holder := providers.Holder{UID: inst.UID, Installation: inst.Installation}
	if err := providerkit.CheckOwner(req, holder, managed); err != nil {
		return nil, err
	}
	if server.Status == hcloud.ServerStatusDeleting {
		return nil, providerkit.Transientf("the previous server named %s is still being deleted", req.Name)
	}
	if attempt, _ := strconv.Atoi(server.Labels[labelAttempt]); attempt >= req.Attempt || !p.ambiguous(server) {
		return server, nil
	}
	_, err := p.bootState(ctx, server)
	if _, failed := errors.AsType[bootError](err); !failed {
		return server, err
	}
	if err := p.delete(ctx, server.ID); err != nil {
		return nil, err
	}
	return p.submit(ctx, req)
}

// submit creates the server with the cached firewalls and keys, and again if they were outdated.
// Another worker may delete them while no server uses them.
func (p *Provider) submit(ctx context.Context, req providers.CreateRequest) (*hcloud.Server, error) {
	locations, err := p.locationsFor(ctx, req.Name, req.Placement)
	if err != nil {
		return nil, err
	}
	used, err := p.attachmentsFor(ctx, req.Port)
	if err != nil {
		return nil, err
	}
	server, rejection := p.place(ctx, req, locations, used)
	if !badReference(rejection) {
		return server, rejection
	}
	p.attachments.clear()
	current, err := p.attachmentsFor(ctx, req.Port)
	switch {
	case err != nil:
		return nil, err
	case current.equal(used):
		return nil, providerkit.Permanentf("image %q: %w", req.Placement.Image, rejection)
	}
	if server, err = p.place(ctx, req, locations, current); badReference(err) {
		return nil, providerkit.WithClass(providers.ErrTransient, err) // the next attempt finds the cause
	}
	return server, err
}

// badReference reports whether a create may have named a resource that does not exist. The API
// reference does not say which code reports that.
func badReference(err error) bool {
	return hcloud.IsError(err, hcloud.ErrorCodeNotFound, hcloud.ErrorCodeInvalidInput)
}

// place tries each location until one offers the server type and has capacity.
func (p *Provider) place(
	ctx context.Context, req providers.CreateRequest, locations []string, with attachments,
) (*hcloud.Server, error) {
	var rejection error
	for _, location := range locations {
		server, err := p.post(ctx, req, location, with)
		if err == nil {
			return server, nil
		}
		notOffered := codeOf(err) == hcloud.ErrorCodeInvalidInput && strings.Contains(err.Error(), "location")
		err = fmt.Errorf("%s in %s: %w", req.Placement.MachineType, location, err)
		switch {
		case !soldOut(err) && !notOffered:
			return nil, err
		case !soldOut(rejection): // capacity can return, so report that in preference
			rejection = err
		}
	}
	return nil, rejection
}

func soldOut(err error) bool {
	return hcloud.IsError(err, hcloud.ErrorCodeResourceUnavailable, hcloud.ErrorCodePlacementError)
}

func (p *Provider) post(
	ctx context.Context, req providers.CreateRequest, location string, with attachments,
) (*hcloud.Server, error) {
	wanted := offer{req.Placement.MachineType, location}
	if stockout, ok := p.stockouts.get(p.now(), wanted); ok {
		return nil, stockout
	}
	opts := hcloud.ServerCreateOpts{
		Name: req.Name, Labels: p.serverLabels(req), UserData: string(req.CloudInit),
		ServerType: &hcloud.ServerType{Name: req.Placement.MachineType}, Image: &hcloud.Image{Name: req.Placement.Image},
		Location: &hcloud.Location{Name: location},
		// A Primary IP that is created with its server is also deleted with it. With IPv6, sites
		// would see an address other than the reported one.
		PublicNet: &hcloud.ServerCreatePublicNet{EnableIPv4: true},
	}
	for _, id := range with.keys {
		opts.SSHKeys = append(opts.SSHKeys, &hcloud.SSHKey{ID: id})
	}
	for _, id := range with.firewalls {
		opts.Firewalls = append(opts.Firewalls, &hcloud.ServerCreateFirewall{Firewall: hcloud.Firewall{ID: id}})
	}
	result, _, err := p.client.Server.Create(ctx, opts)
	err = sanitize(err, req.CloudInit)
	switch {
	case soldOut(err):
		p.stockouts.put(p.now(), wanted, err, stockoutTTL)
	case err == nil && result.Server.ID == 0:
		err = errNotTheAPI
	}
	return result.Server, err
}
