package fake

import (
	"context"

	"github.com/egressfleet/egressfleet/providers"
)

var (
	_ providers.Preparer = (*Provider)(nil)
	_ providers.Preparer = (*Faults)(nil)
)

// Unprepare makes new creates fail with a NotPreparedError until Prepare runs.
func (p *Provider) Unprepare(missing string) (restore func()) {
	return p.inject(func(s *faultState) { s.unprepared = missing }, func(s *faultState) { s.unprepared = "" })
}

// Prepare undoes Unprepare and reports progress in ten steps.
func (p *Provider) Prepare(ctx context.Context, req providers.CreateRequest) error {
	tgt := target{op: providers.OpPrepare, id: locationOf(req) + "/" + req.Name}
	_, err := operate(ctx, p, tgt, func(ctx context.Context) (any, error) {
		for part := range int64(10) {
			providers.Progress(ctx, part+1, 10, "parts")
		}
		return call(ctx, p, request{method: "images.put", location: locationOf(req)}, func() (any, error) {
			p.unprepared = ""
			return nil, nil
		})
	})
	return err
}

// Prepare calls Provider.Prepare with faults applied.
func (f *Faults) Prepare(ctx context.Context, req providers.CreateRequest) error {
	_, err := withHooks(ctx, f, target{op: providers.OpPrepare, id: ID(req.Name)}, func() (any, error) {
		return nil, f.Provider.Prepare(ctx, req)
	})
	return err
}

func (p *Provider) checkPrepared(req providers.CreateRequest) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unprepared == "" {
		return nil
	}
	return p.wrap(providers.ErrTransient, providers.OpCreate, locationOf(req)+"/"+req.Name,
		&providers.NotPreparedError{What: p.unprepared})
}
