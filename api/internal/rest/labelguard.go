package rest

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
)

// guardAttempts is how often a guarded write is tried while others edit the proxy.
const guardAttempts = 3

// guardLabels sends a write. For a token with a label selector it makes the write
// conditional on the generation whose labels it checked, so that a concurrent label edit
// cannot come between the two. If creates is true, the proxy need not exist.
func (f writeThrough) guardLabels(
	ctx context.Context, key proxyKey, r fleet.Request, creates bool, write writeFunc,
) (v1.Proxy, error) {
	if !access.Of(ctx).Labelled() {
		return write(r)
	}
	for range guardAttempts {
		pinned, err := pinGeneration(ctx, f, key, r, creates)
		if err != nil {
			return v1.Proxy{}, err
		}
		receipt, err := write(pinned)
		refused, ok := errors.AsType[*fleet.ConflictError](err)
		raced := ok && refused.IsPrecondition() || errors.Is(err, fleet.ErrNotFound)
		if !raced || pinned == r {
			return receipt, err
		}
	}
	return v1.Proxy{}, problem.Conflict.ForField("metadata.name", key.name, "is being edited concurrently; try again")
}

// pinGeneration checks a proxy's labels and returns a request that no later generation accepts.
func pinGeneration(ctx context.Context, f Fleet, key proxyKey, r fleet.Request, creates bool) (fleet.Request, error) {
	p, err := f.Get(ctx, key.namespace, key.name)
	grant := access.Of(ctx)
	switch allowed := grant.Sees(key.namespace, p.Metadata.Labels); {
	case errors.Is(err, fleet.ErrNotFound) && creates:
	case err != nil:
		return r, err
	case !allowed && creates:
		return r, problem.Forbidden.ForField("metadata.name", key.name, "exists outside the selector of token "+grant.Name)
	case !allowed:
		return r, fleet.ErrNotFound
	case r.IfGeneration > p.Metadata.Generation:
		return r, problem.PreconditionFailed.ForField("metadata.generation", strconv.FormatInt(p.Metadata.Generation, 10),
			fmt.Sprintf("does not match the expected generation %d", r.IfGeneration))
	case r.IfGeneration == 0:
		r.IfGeneration = p.Metadata.Generation
	}
	return r, nil
}
