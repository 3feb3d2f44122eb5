package kvm

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/image"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// createSteps is the total used in progress reports.
const createSteps = 6

// errConcurrentCreate means another Create of the same name got to a step first. An RPC of a
// cancelled Create keeps running on the host, so this can happen with a single worker.
var errConcurrentCreate = errors.New("conflict with a concurrent create of the same name")

// A few short retries suffice, because a cancelled Create has at most one RPC in flight.
const (
	createAttempts   = 5
	createRetryDelay = 200 * time.Millisecond
)

// createWithRetry retries create while it races with another Create of the same name.
func (p *Provider) createWithRetry(ctx context.Context, req providers.CreateRequest) (h *host, err error) {
	for range createAttempts {
		// libvirt can report a volume as missing while it is still being created.
		if h, err = p.create(ctx, req); !errors.Is(err, errConcurrentCreate) && !isNoVolume(err) {
			return h, err
		}
		select {
		case <-ctx.Done():
			return h, context.Cause(ctx)
		case <-time.After(createRetryDelay):
		}
	}
	return h, err
}

// create finds or creates the instance and returns its host.
func (p *Provider) create(ctx context.Context, req providers.CreateRequest) (*host, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	plan, err := p.plan(req)
	if err != nil {
		return nil, err
	}

	ctx = withNameAttr(ctx, req.Name)
	release, err := p.lockName(ctx, req.Name)
	if err != nil {
		return nil, err
	}
	defer release()

	existing, err := p.findDomains(ctx, plan.hosts, plan.Name)
	if err != nil {
		return nil, err
	}
	if len(existing) > 0 {
		return p.adopt(ctx, plan, existing)
	}

	if req.Installation != p.installation {
		return nil, providerkit.Permanentf("installation: %q does not match the provider's installation %q",
			req.Installation, p.installation)
	}
	h, err := p.place(ctx, plan)
	if err != nil {
		return nil, err
	}
	return h, p.newCreator(ctx, plan, h).run()
}

// adopt reuses an existing domain if it belongs to the requesting Proxy. It starts a domain that
// an interrupted Create defined but never started.
func (p *Provider) adopt(ctx context.Context, plan createPlan, existing []hostDomain) (*host, error) {
	for _, d := range existing {
		if err := d.marks.checkOwner(plan.CreateRequest); err != nil {
			return d.host, err
		}
	}
	for _, d := range existing {
		if d.marks.Phase != phaseStarting {
			return d.host, nil
		}
	}
	d := existing[0]
	return d.host, p.newCreator(ctx, plan, d.host).resume(d)
}

// creator creates one instance on one host.
type creator struct {
	p         *Provider
	client    rpcClient
	plan      createPlan
	host      *host
	pool      libvirt.StoragePool
	findImage func() (libvirt.StorageVol, bool, error)
	// findOnOtherHosts looks up the name on the other candidate hosts.
	findOnOtherHosts func() ([]hostDomain, error)
	progress         func(step int64, label string)
	warn             func(text string, err error)
}

func (p *Provider) newCreator(ctx context.Context, plan createPlan, h *host) *creator {
	c := &creator{
		p: p, client: p.client(ctx, h, h.link.Do), plan: plan, host: h,
		findOnOtherHosts: func() ([]hostDomain, error) { return p.findDomains(ctx, without(plan.hosts, h), plan.Name) },
		progress:         func(step int64, label string) { providers.Progress(ctx, step, createSteps, label) },
		warn: func(text string, err error) {
			p.reporter.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, text,
				slog.String("host", h.Name), slog.String("error", err.Error()))
		},
	}
	c.findImage = func() (libvirt.StorageVol, bool, error) { return image.Find(ctx, c.client, c.pool, plan.image) }
	return c
}

func without(hosts []*host, h *host) (others []*host) {
	for _, other := range hosts {
		if other != h {
			others = append(others, other)
		}
	}
	return others
}

// run creates the marks volume, disk, seed and domain, in that order, so that anything a crash
// leaves behind has a known owner.
func (c *creator) run() error {
	dom, err := c.define()
	if err == nil {
		err = c.launch(dom)
	}
	return c.rollBack(err)
}

func (c *creator) define() (libvirt.Domain, error) {
	g, err := c.createVolumes()
	if err != nil {
		return libvirt.Domain{}, err
	}
	if g.marks, err = newMarks(c.plan.CreateRequest, c.host.Pool, time.Now()); err != nil {
		return libvirt.Domain{}, err
	}
	text, err := g.domainXML()
	if err != nil {
		return libvirt.Domain{}, err
	}
	dom, err := c.client.DomainDefineXMLFlags(text, 0)
	if isNameTaken(err) {
		return c.resolveConflict(err)
	}
	return dom, err
}

// resolveConflict returns the domain that won the race to define this name. Volume names derive
// from the instance name, so the volumes just created now belong to that domain.
func (c *creator) resolveConflict(cause error) (libvirt.Domain, error) {
	d, err := c.p.lookup(c.client, c.host, c.plan.Name)
	switch {
	case err != nil:
		return libvirt.Domain{}, err
	case d == nil:
		return libvirt.Domain{}, providerkit.Transientf("a conflicting domain was defined and then removed: %w", cause)
	}
	if err := d.marks.checkOwner(c.plan.CreateRequest); err != nil {
		return libvirt.Domain{}, err
	}
	return d.dom, nil
}

// createVolumes creates the instance's volumes and returns the guest that uses them.
func (c *creator) createVolumes() (guest, error) {
	g := guest{
		name: c.plan.Name, domainType: c.p.settings.domainType, machine: c.plan.machine,
		network: c.host.Network, bridge: c.host.Bridge,
	}
	var err error
	if c.pool, err = c.client.StoragePoolLookupByName(c.host.Pool); err != nil {
		return g, err
	}
	c.progress(1, "image")
	base, err := c.findBase()
	if err != nil {
		return g, err
	}
	c.progress(2, "marks")
	if err := c.ensureMarksVolume(); err != nil {
		return g, err
	}
	c.progress(3, "disk")
	if g.overlay, err = c.ensureOverlay(base); err != nil {
		return g, err
	}
	c.progress(4, "seed")
	g.seed, err = c.writeSeed()
	return g, err
}

// resume starts a previously defined domain, recreating its volumes if necessary.
func (c *creator) resume(d hostDomain) error {
	state, _, err := c.client.DomainGetState(d.dom, 0)
	if err != nil {
		return err
	}
	if state == int32(libvirt.DomainRunning) || state == int32(libvirt.DomainBlocked) {
		return c.markStarted(d.dom, d.marks)
	}
	if state == int32(libvirt.DomainPaused) {
		return c.launch(d.dom) // waits for the start that a cancelled Create left in progress
	}
	if _, err := c.createVolumes(); err != nil {
		return c.rollBack(err)
	}
	d.marks.StartingAt = time.Now().UTC().Format(time.RFC3339Nano) // or Get would report Stopped
	if err := c.writeMarks(d.dom, d.marks); err != nil {
		return err
	}
	return c.rollBack(c.launch(d.dom))
}

// launch starts dom unless another host has a domain of the same name. Two workers can place one
// instance on different hosts concurrently. Each defines before it checks, so at least one sees
// the other and removes its own copy. That is safe because its ID has not been returned yet.
func (c *creator) launch(dom libvirt.Domain) error {
	others, err := c.findOnOtherHosts()
	if err != nil {
		return err
	}
	if len(others) > 0 {
		c.remove()
		return providerkit.Transientf("the domain was defined on host %s as well; a retry will use that one",
			others[0].host.Name)
	}
	c.progress(5, "start")
	if err := c.client.DomainCreate(dom); err != nil && !isAlreadyRunning(err) {
		return err
	}
	d, err := c.p.lookup(c.client, c.host, c.plan.Name)
	if err != nil {
		return err
	}
	if d == nil {
		return providerkit.Transientf("the domain was removed while starting")
	}
	return c.markStarted(d.dom, d.marks)
}

// markStarted records that the domain has run, after which "shut off" means Stopped.
func (c *creator) markStarted(dom libvirt.Domain, meta marks) error {
	c.progress(createSteps, "started")
	meta.Phase = phaseStarted
	return c.writeMarks(dom, meta)
}

func (c *creator) writeMarks(dom libvirt.Domain, meta marks) error {
	text, err := meta.unqualifiedXML()
	if err != nil {
		return err
	}
	return c.client.DomainSetMetadata(dom, int32(libvirt.DomainMetadataElement), libvirt.OptString{text},
		libvirt.OptString{metadataKey}, libvirt.OptString{metadataURI}, libvirt.DomainAffectConfig)
}

// rollBack removes the partial instance after a permanent or quota error, since no retry may
// follow. It keeps the instance after a transient error or if it has another owner. It returns
// err.
func (c *creator) rollBack(err error) error {
	class := classify(providers.OpCreate, err)
	_, foreign := errors.AsType[*providers.ForeignError](err)
	if err == nil || foreign || class == providers.ErrTransient {
		return err
	}
	c.remove()
	return err
}

func (c *creator) remove() {
	if err := c.p.remove(c.client, c.host, c.plan.Name); err != nil {
		c.warn("kvm create rollback failed", err)
	}
}
