package kvm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/egressfleet/egressfleet/internal/base/keysem"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/conn"
	"github.com/egressfleet/egressfleet/providers/kvm/image"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// Type is the provider's type name in the configuration.
const Type = "kvm"

var (
	_ providers.Provider     = (*Provider)(nil)
	_ providers.Inventorier  = (*Provider)(nil)
	_ providers.Checker      = (*Provider)(nil)
	_ providers.Profiler     = (*Provider)(nil)
	_ providers.Preparer     = (*Provider)(nil)
	_ providers.Credentialed = (*Provider)(nil)
	_ io.Closer              = (*Provider)(nil)
)

// Provider manages instances on the configured hosts. All instance state lives in libvirt, so
// several workers can use the same configuration.
type Provider struct {
	reporter     providerkit.Reporter
	installation string
	settings     settings
	hosts        []*host              // in configuration order
	locks        keysem.Mutex[string] // by instance name
	images       *image.Fetcher
	timeouts     timeouts
}

// host is a configured host and its connection.
type host struct {
	HostConfig
	link link
}

// New validates cfg and returns a provider without connecting to any host. Invalid credential
// files are an error, so that a reload keeps the previous provider. Missing files are allowed
// because they may be mounted later.
func New(_ context.Context, name, installation string, cfg Config) (*Provider, error) {
	p, err := newProvider(name, installation, cfg, newSSHLink)
	if err != nil {
		return nil, err
	}
	for i, h := range p.hosts {
		err := conn.New(h.connConfig()).CheckFiles()
		if connErr, ok := errors.AsType[*conn.Error](err); ok && connErr.Reason == conn.FileInvalid {
			return nil, fmt.Errorf("hosts[%d]: %w", i, err)
		}
	}
	return p, nil
}

func newProvider(name, installation string, cfg Config, dial func(HostConfig) link) (*Provider, error) {
	if err := providerkit.CheckNames(name, installation); err != nil {
		return nil, err
	}
	resolved, err := cfg.resolve()
	if err != nil {
		return nil, err
	}
	p := &Provider{
		reporter: providerkit.Reporter{Type: Type, Name: name}, installation: installation,
		settings: resolved, timeouts: defaultTimeouts(), images: image.New(nil),
	}
	for _, h := range resolved.hosts {
		p.hosts = append(p.hosts, &host{HostConfig: h, link: dial(h)})
	}
	return p, nil
}

// CredentialFiles returns the key and known_hosts files. Connections are long-lived, so the
// provider must be rebuilt for a change to take effect.
func (p *Provider) CredentialFiles() (files []string) {
	for _, h := range p.hosts {
		files = append(files, h.KeyFile, h.KnownHostsFile)
	}
	return files
}

// Close cancels image transfers and closes all connections.
func (p *Provider) Close() error {
	errs := []error{p.images.Close()}
	for _, h := range p.hosts {
		errs = append(errs, h.link.Close())
	}
	return errors.Join(errs...)
}

// host returns the configured host with the given name.
func (p *Provider) host(name string) (*host, error) {
	for _, h := range p.hosts {
		if h.Name == name {
			return h, nil
		}
	}
	return nil, providerkit.Permanentf("providerID: host %q is not configured; add it back with retired: true "+
		"until its instances are deleted", name)
}

// Create defines and starts a domain, and returns before its address is known. If it is
// interrupted, the next call resumes the work.
func (p *Provider) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, p.timeouts.create, errors.New("create timed out"))
	defer cancel()
	host, err := p.createWithRetry(ctx, req)
	if err != nil {
		id := req.Name // the host may not have been chosen yet
		if host != nil {
			id = formatID(host.Name, req.Name)
		}
		return "", p.fail(ctx, providers.OpCreate, id, err)
	}
	id := formatID(host.Name, req.Name)
	p.report(ctx, providers.OpCreate, id, slog.Int("cloudInitBytes", len(req.CloudInit)), slog.Int("attempt", req.Attempt))
	return id, nil
}

// Get returns an instance's state and address.
func (p *Provider) Get(ctx context.Context, id string) (*providers.Instance, error) {
	instance, err := p.get(ctx, id)
	if err != nil {
		return nil, p.fail(ctx, providers.OpGet, id, err)
	}
	p.report(ctx, providers.OpGet, id,
		slog.String("state", string(instance.State)), slog.String("reason", instance.Reason))
	return instance, nil
}

// Delete removes an instance's domain and volumes, and returns when they are gone.
func (p *Provider) Delete(ctx context.Context, id string) error {
	if err := p.delete(ctx, id); err != nil {
		return p.fail(ctx, providers.OpDelete, id, err)
	}
	p.report(ctx, providers.OpDelete, id)
	return nil
}

// ListByTag returns the instances of Inventory.
func (p *Provider) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	inventory, err := p.Inventory(ctx)
	return inventory.Instances, err
}

func (p *Provider) get(ctx context.Context, id string) (*providers.Instance, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	hostName, name, err := parseID(id)
	if err != nil {
		return nil, err
	}
	h, err := p.host(hostName)
	if err != nil {
		return nil, err
	}
	c := p.client(withNameAttr(ctx, name), h, h.link.Do)
	dom, err := c.DomainLookupByName(name)
	if err != nil {
		return nil, err
	}
	return p.readInstance(c, h, dom)
}

// fail classifies, logs and wraps an operation's error.
func (p *Provider) fail(ctx context.Context, op, id string, err error) error {
	return p.reporter.Fail(withIDAttrs(ctx, id), classify(op, err), op, id, err)
}

// report logs a successful operation.
func (p *Provider) report(ctx context.Context, op, id string, attrs ...slog.Attr) {
	p.reporter.Success(withIDAttrs(ctx, id), op, id, attrs...)
}

// withIDAttrs adds the host and instance name to ctx's logger, if id is a valid provider ID.
func withIDAttrs(ctx context.Context, id string) context.Context {
	host, name, err := parseID(id)
	if err != nil {
		return ctx
	}
	return providers.WithLogger(ctx, providers.Logger(ctx).With(slog.String("host", host), slog.String("name", name)))
}

// withNameAttr adds an instance name to ctx's logger.
func withNameAttr(ctx context.Context, name string) context.Context {
	return providers.WithLogger(ctx, providers.Logger(ctx).With(slog.String("name", name)))
}

// lockName serialises operations on one instance within this process, so that they do not undo
// each other's steps. Across workers, libvirt enforces unique domain names.
func (p *Provider) lockName(ctx context.Context, name string) (release func(), err error) {
	release, err = p.locks.Lock(ctx, name)
	if err != nil {
		return nil, context.Cause(ctx)
	}
	return release, nil
}

// Places implements cloudapi.Placed. The user is among the values, because each has its own qemu:///session.
func (p *Provider) Places() (places []string) {
	for _, h := range p.hosts {
		places = append(places, cloudapi.Place(h.Name, h.Address, h.User, h.Command, h.Socket, h.URI))
	}
	return places
}
