package aws

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/egressfleet/egressfleet/providers"
)

// Get returns the instance's state. A terminated instance is not found, unless its launch failed.
func (p *Provider) Get(ctx context.Context, id string) (*providers.Instance, error) {
	r, err := parseID(id)
	if err != nil {
		return nil, p.fail(ctx, providers.OpGet, id, err)
	}
	found, err := p.describeOne(ctx, r)
	_, deleted := p.deletedFailures.Load(r)
	switch {
	case err != nil:
		return nil, p.fail(ctx, providers.OpGet, id, err)
	case found == nil:
		return nil, p.reporter.Fail(ctx, providers.ErrNotFound, providers.OpGet, id, errors.New("no such instance"))
	case found.launchError() != nil && !deleted:
		return nil, p.fail(ctx, providers.OpCreate, id, found.launchError())
	case found.gone():
		return nil, p.reporter.Fail(ctx, providers.ErrNotFound, providers.OpGet, id,
			fmt.Errorf("the instance is terminated: %s", found.reason))
	}
	p.reporter.Success(ctx, providers.OpGet, id, slog.String("state", string(found.state)))
	return new(found.export()), nil
}
