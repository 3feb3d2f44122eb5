package local

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// create holds the instance's lock throughout, so that concurrent calls for one name start only
// one process.
func (p *Provider) create(ctx context.Context, req providers.CreateRequest) error {
	if err := providerkit.CheckRequest(req); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	if err := p.store.ensureRoot(); err != nil {
		return err
	}
	lock, err := p.store.createAndLock(ctx, req.Name)
	if err != nil {
		return err
	}
	defer lock.release()
	r, err := p.store.read(req.Name)
	if errors.Is(err, errNoRecord) {
		return p.createNew(ctx, req)
	}
	if err != nil {
		return err
	}
	if err := r.checkOwner(req); err != nil {
		return err
	}
	return p.resume(ctx, r, req.Login)
}

// createNew first stops any process whose record was removed, which would otherwise be leaked.
func (p *Provider) createNew(ctx context.Context, req providers.CreateRequest) error {
	if err := p.machine.stop(ctx, p.store.dir(req.Name)); err != nil {
		return err
	}
	return p.launch(ctx, newRecord(req, time.Now()), req.Login)
}

// resume completes a Create that was interrupted after writing the record.
func (p *Provider) resume(ctx context.Context, r record, login providers.Login) error {
	dir := p.store.dir(r.Name)
	state, err := p.machine.inspect(dir)
	if err != nil {
		return err
	}
	if state.ready {
		return nil // running, or exited and reported as Stopped by Get
	}
	if state.alive {
		if ready, err := p.machine.awaitReady(ctx, dir); ready || err != nil {
			return err
		}
		if err := p.machine.stop(ctx, dir); err != nil {
			return err
		}
	}
	return p.launch(ctx, r, login)
}

// launch starts r's process. On failure it removes the instance, unless the process is still
// running and the next Create or Delete needs the record to find it.
func (p *Provider) launch(ctx context.Context, r record, login providers.Login) error {
	err := p.allocateAndStart(ctx, r, login)
	if err == nil {
		return nil
	}
	if state, inspectErr := p.machine.inspect(p.store.dir(r.Name)); inspectErr == nil && !state.alive {
		if removeErr := p.store.remove(r.Name); removeErr != nil {
			p.reporter.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, "local create rollback failed",
				slog.String("providerID", formatID(r.Name)), slog.String("error", removeErr.Error()))
		}
	}
	return err
}

func (p *Provider) allocateAndStart(ctx context.Context, r record, login providers.Login) error {
	if err := writeLogin(p.store.dir(r.Name), login); err != nil {
		return err
	}
	listener, err := p.allocate(ctx, &r)
	if err != nil {
		return err
	}
	defer func() { _ = listener.Close() }()
	p.reporter.Logger(ctx).LogAttrs(ctx, providers.LevelDetail, "starting local process",
		slog.String("providerID", formatID(r.Name)), slog.String("endpoint", r.endpoint().String()),
		slog.Int("attempt", r.Attempt))
	return p.machine.start(ctx, p.store.dir(r.Name), listener)
}
