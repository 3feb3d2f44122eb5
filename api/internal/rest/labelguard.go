package rest

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/internal/access"
)

// guardAttempts is how often a guarded write is tried while others edit the object.
const guardAttempts = 3

// writeFunc sends one write and returns its result.
type writeFunc[T object] func(fleet.Request) (T, error)

// guardLabels sends a write. For a token with a label selector it makes the write
// conditional on the generation whose labels it checked, so that a concurrent label edit
// cannot come between the two. If creates is true, the object need not exist.
func (k *resource[T]) guardLabels(
	ctx context.Context, key objectKey, r fleet.Request, creates bool, write writeFunc[T],
) (none T, err error) {
	if !access.Of(ctx).Labelled() {
		return write(r)
	}
	for range guardAttempts {
		pinned, err := k.pinGeneration(ctx, key, r, creates)
		if err != nil {
			return none, err
		}
		updateResult, err := write(pinned)
		refused, ok := errors.AsType[*fleet.ConflictError](err)
		preconditionFailed := ok && refused.IsPrecondition()
		raced := preconditionFailed || errors.Is(err, fleet.ErrNotFound)
		if !raced || pinned == r {
			return updateResult, err
		}
	}
	return none, problem.Conflict.ForField("metadata.name", key.name, "is being edited concurrently; try again")
}

// pinGeneration checks an object's labels and returns a request that no later generation accepts.
func (k *resource[T]) pinGeneration(
	ctx context.Context, key objectKey, r fleet.Request, creates bool,
) (fleet.Request, error) {
	o, err := k.get(ctx, key.namespace, key.name)
	grant, generation := access.Of(ctx), k.metadata(o).Generation
	switch allowed := k.visible(ctx, o); {
	case errors.Is(err, fleet.ErrNotFound) && creates:
		if k.authorizeCreate != nil {
			return r, k.authorizeCreate(ctx, key)
		}
	case err != nil:
		return r, err
	case !allowed && creates:
		return r, problem.Forbidden.ForField("metadata.name", key.name, "exists outside the selector of token "+grant.Name)
	case !allowed:
		return r, k.notFound
	case r.IfGeneration > generation:
		return r, problem.PreconditionFailed.ForField("metadata.generation", strconv.FormatInt(generation, 10),
			fmt.Sprintf("does not match the expected generation %d", r.IfGeneration))
	case r.IfGeneration == 0:
		r.IfGeneration = generation
	}
	return r, nil
}
