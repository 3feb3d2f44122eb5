package local

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// Type is the provider's type name in the configuration.
const Type = "local"

var (
	_ providers.Provider    = (*Provider)(nil)
	_ providers.Inventorier = (*Provider)(nil)
	_ providers.Checker     = (*Provider)(nil)
	_ providers.Profiler    = (*Provider)(nil)
)

// Provider manages instances on this machine. All instance state is on disk, so several workers
// can use the same configuration.
type Provider struct {
	reporter     providerkit.Reporter
	installation string
	executable   string
	addresses    addressRange
	store        store
	machine      machine
	grace        time.Duration // see cancelGrace
}

// New validates cfg and returns a provider. It creates no files.
func New(_ context.Context, name, installation string, cfg Config) (providers.Provider, error) {
	if err := providerkit.CheckNames(name, installation); err != nil {
		return nil, err
	}
	resolved, err := cfg.resolve()
	if err != nil {
		return nil, err
	}
	return &Provider{
		reporter:     providerkit.Reporter{Type: Type, Name: name},
		installation: installation,
		executable:   resolved.executable,
		addresses:    resolved.addresses,
		store:        newStore(resolved.dir, name),
		machine:      newSystem(resolved.executable),
		grace:        cancelGrace,
	}, nil
}

// Create writes the instance's record, starts its process and waits until it is serving. If it
// is interrupted, the next call resumes the work.
func (p *Provider) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	id := formatID(req.Name)
	if err := runDetachedErr(ctx, p.grace, func() error { return p.create(ctx, req) }); err != nil {
		return "", p.fail(ctx, providers.OpCreate, id, err)
	}
	p.reporter.Success(ctx, providers.OpCreate, id, slog.Int("cloudInitBytes", len(req.CloudInit)))
	return id, nil
}

// Get returns an instance's record and process state.
func (p *Provider) Get(ctx context.Context, id string) (*providers.Instance, error) {
	instance, err := runDetached(ctx, p.grace, func() (*providers.Instance, error) { return p.get(ctx, id) })
	if err != nil {
		return nil, p.fail(ctx, providers.OpGet, id, err)
	}
	p.reporter.Success(ctx, providers.OpGet, id, slog.String("state", string(instance.State)))
	return instance, nil
}

// Delete stops an instance's process and removes its files before returning.
func (p *Provider) Delete(ctx context.Context, id string) error {
	if err := runDetachedErr(ctx, p.grace, func() error { return p.delete(ctx, id) }); err != nil {
		return p.fail(ctx, providers.OpDelete, id, err)
	}
	p.reporter.Success(ctx, providers.OpDelete, id)
	return nil
}

// ListByTag returns the instances of Inventory.
func (p *Provider) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	inventory, err := p.Inventory(ctx)
	return inventory.Instances, err
}

func (p *Provider) get(ctx context.Context, id string) (*providers.Instance, error) {
	name, err := parseID(id)
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	r, err := p.store.read(name)
	if errors.Is(err, errNoRecord) {
		return nil, providerkit.WithClass(providers.ErrNotFound, err)
	}
	if err != nil {
		return nil, err
	}
	return p.readInstance(r)
}

func (p *Provider) delete(ctx context.Context, id string) error {
	name, err := parseID(id)
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	lock, err := p.store.lock(ctx, name)
	if isNotExist(err) {
		return p.store.requireRoot() // already deleted, unless the root is missing too
	}
	if err != nil {
		return err
	}
	defer lock.release()
	if ctx.Err() != nil { // after a disk stall the name may belong to a newer instance
		return context.Cause(ctx)
	}
	if err := p.machine.stop(ctx, p.store.dir(name)); err != nil {
		return err
	}
	return p.store.remove(name)
}

// fail classifies, logs and wraps an operation's error.
func (p *Provider) fail(ctx context.Context, op, id string, err error) error {
	return p.reporter.Fail(ctx, classify(err), op, id, err)
}
