package hetzner

import (
	"context"
	"errors"
	"log/slog"
	"strconv"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

const maxUserData = 32 << 10

// Create implements providers.Provider. It usually takes one request: names are unique in a
// project, so the name is looked up only after a rejection.
func (p *Provider) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	server, err := p.create(ctx, req)
	if err != nil {
		return "", p.fail(ctx, providers.OpCreate, "", err)
	}
	id := idOf(server)
	attrs := []slog.Attr{slog.Int("cloudInitBytes", len(req.CloudInit))}
	// The server says what it is: an earlier attempt may have created it from another offer.
	if server.ServerType != nil && server.Location != nil {
		attrs = append(attrs, slog.String("machineType", server.ServerType.Name),
			slog.String("location", server.Location.Name))
	}
	p.reporter.Success(ctx, providers.OpCreate, id, attrs...)
	return id, nil
}

// CheckUserData implements providers.UserDataChecker.
func (*Provider) CheckUserData(userData []byte) error {
	return providerkit.CheckUserData(userData, maxUserData, providers.UserDataText)
}

func (p *Provider) create(ctx context.Context, req providers.CreateRequest) (*hcloud.Server, error) {
	if err := providerkit.CheckRequest(req); err != nil {
		return nil, err
	}
	want, err := p.settings.resolvePlacement(req.Placement)
	if err != nil {
		return nil, err
	}
	if err := p.CheckUserData(req.CloudInit); err != nil {
		return nil, err
	}

	if err := p.creates.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer p.creates.Release(1)
	server, createErr := p.submit(ctx, req, want)
	if createErr == nil {
		return server, nil
	}

	unanswered := classify(createErr) == providers.ErrTransient && codeOf(createErr) == ""
	if unanswered {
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
	return p.adopt(ctx, req, want, existing)
}

// adopt returns the server that has req's name, or replaces it if it failed in an earlier attempt.
func (p *Provider) adopt(
	ctx context.Context, req providers.CreateRequest, want placement, server *hcloud.Server,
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
	if _, failed := errors.AsType[cloudapi.BootError](err); !failed {
		return server, err
	}
	if err := p.delete(ctx, server.ID); err != nil {
		return nil, err
	}
	return p.submit(ctx, req, want)
}

// submit creates the server with the cached firewalls and keys, and again if they were outdated.
// Another worker may delete them while no server uses them.
func (p *Provider) submit(ctx context.Context, req providers.CreateRequest, want placement) (*hcloud.Server, error) {
	offers, err := p.offersFor(ctx, req.Name, want)
	if err != nil {
		return nil, err
	}
	used, err := p.attachmentsFor(ctx, req.Port)
	if err != nil {
		return nil, err
	}
	server, rejection := p.place(ctx, req, offers, used)
	if _, ok := errors.AsType[unexplained](rejection); !ok {
		return server, rejection
	}
	p.attachments.Clear()
	current, err := p.attachmentsFor(ctx, req.Port)
	switch {
	case err != nil:
		return nil, err
	case current.equal(used):
		return nil, providerkit.WithClass(providers.ErrPermanent, rejection)
	}
	server, err = p.place(ctx, req, offers, current)
	if _, ok := errors.AsType[unexplained](err); ok {
		return nil, providerkit.WithClass(providers.ErrTransient, err) // the next attempt finds the cause
	}
	return server, err
}

func (p *Provider) post(
	ctx context.Context, req providers.CreateRequest, o offer, with attachments,
) (*hcloud.Server, error) {
	opts := hcloud.ServerCreateOpts{
		Name: req.Name, Labels: p.serverLabels(req), UserData: string(req.CloudInit),
		ServerType: &hcloud.ServerType{Name: o.machineType}, Image: &hcloud.Image{Name: o.image},
		Location: &hcloud.Location{Name: o.location},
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
	if err == nil && result.Server.ID == 0 {
		err = errNotTheAPI
	}
	return result.Server, sanitize(err, req.CloudInit)
}
