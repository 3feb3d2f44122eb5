package rest

import (
	"cmp"
	"context"
	"net/http"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/openapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/speccheck"
)

// ApplyPool creates or updates a Pool.
func (h *Handler) ApplyPool(
	ctx context.Context, r openapi.ApplyPoolRequestObject,
) (openapi.ApplyPoolResponseObject, error) {
	if err := checkKey(r.Params.IdempotencyKey); err != nil {
		return nil, err
	}
	metadata, err := desiredMetadata(r.Namespace, r.Name, r.Body.Metadata)
	if err != nil {
		return nil, err
	}
	desired := v1.Pool{Kind: v1.KindPool, Metadata: metadata, Spec: r.Body.Spec}
	if err := cmp.Or(speccheck.Pool(desired), authorizePool(ctx, desired)); err != nil {
		return nil, err
	}
	req, err := prepareApply(writeHeaders{r.Params.IdempotencyKey, r.Params.IfMatch}, desired)
	if err != nil {
		return nil, err
	}
	var created bool
	applied, err := h.pools.guardLabels(ctx, h.pools.key(desired), req, true,
		func(req fleet.Request) (applied v1.Pool, err error) {
			applied, created, err = h.poolFleet.ApplyPool(ctx, desired, req)
			return applied, err
		})
	if err != nil {
		return nil, h.pools.notFoundAsPrecondition(req, err)
	}
	return h.poolWritten(ctx, r.Params.Wait, applyStatus(created), applied)
}

// GetPool reads a Pool.
func (h *Handler) GetPool(ctx context.Context, r openapi.GetPoolRequestObject) (openapi.GetPoolResponseObject, error) {
	p, err := h.Pool(ctx, r.Namespace, r.Name)
	if err != nil {
		return nil, err
	}
	return h.pools.respond(http.StatusOK, p), nil
}

// DeletePool starts deleting a Pool and its members. Like a proxy's delete it is not guarded, so
// that it can be queued while no worker runs.
func (h *Handler) DeletePool(
	ctx context.Context, r openapi.DeletePoolRequestObject,
) (openapi.DeletePoolResponseObject, error) {
	deletion := v1.Deletion{Reason: r.Params.Reason, SkipCleanup: r.Params.SkipCleanup}
	req, err := h.pools.prepareDelete(ctx, objectKey{r.Namespace, r.Name}, &deletion, r.Params.IfMatch, r.Params.Force)
	if err != nil {
		return nil, err
	}
	deleting, err := h.poolFleet.DeletePool(ctx, r.Namespace, r.Name, deletion, req)
	if err != nil {
		return nil, h.pools.notFoundAsPrecondition(req, err)
	}
	return h.poolWritten(ctx, r.Params.Wait, http.StatusAccepted, deleting)
}

// ScalePool sets a Pool's replicas.
func (h *Handler) ScalePool(
	ctx context.Context, r openapi.ScalePoolRequestObject,
) (openapi.ScalePoolResponseObject, error) {
	to := target{r.Namespace, r.Name, "scale"}
	scale, req, err := prepareAction(ctx, h.pools, to, writeHeaders{r.Params.IdempotencyKey, r.Params.IfMatch}, r.Body)
	if err != nil {
		return nil, err
	}
	scaling, err := h.pools.guardLabels(ctx, to.key(), req, false, func(req fleet.Request) (v1.Pool, error) {
		return h.poolFleet.ScalePool(ctx, r.Namespace, r.Name, scale, req)
	})
	if err != nil {
		return nil, h.pools.notFoundAsPrecondition(req, err)
	}
	return h.poolWritten(ctx, r.Params.Wait, http.StatusAccepted, scaling)
}

// RotatePool starts replacing every member of a Pool.
func (h *Handler) RotatePool(
	ctx context.Context, r openapi.RotatePoolRequestObject,
) (openapi.RotatePoolResponseObject, error) {
	to := target{r.Namespace, r.Name, "rotate"}
	why, req, err := prepareAction(ctx, h.pools, to, writeHeaders{r.Params.IdempotencyKey, r.Params.IfMatch}, r.Body)
	if err != nil {
		return nil, err
	}
	rotating, err := h.pools.guardLabels(ctx, to.key(), req, false, func(req fleet.Request) (v1.Pool, error) {
		return h.poolFleet.RotatePool(ctx, r.Namespace, r.Name, cmp.Or(why.Reason, defaultReason), req)
	})
	if err != nil {
		return nil, h.pools.notFoundAsPrecondition(req, err)
	}
	return h.poolWritten(ctx, r.Params.Wait, http.StatusAccepted, rotating)
}

// poolWritten records a successful write in the view, and returns its response.
func (h *Handler) poolWritten(
	ctx context.Context, waitParam string, status int, updateResult v1.Pool,
) (response[v1.Pool], error) {
	h.view.RecordPool(ctx, updateResult)
	return awaitSettled(ctx, h, waitParam, h.pools.respond(status, updateResult))
}

// GetPoolTimeline returns a Pool's recent events.
func (h *Handler) GetPoolTimeline(
	ctx context.Context, r openapi.GetPoolTimelineRequestObject,
) (openapi.GetPoolTimelineResponseObject, error) {
	events, err := h.PoolTimeline(ctx, r.Namespace, r.Name)
	if err != nil {
		return nil, err
	}
	items := append([]v1.PoolEvent{}, events...) // encode as [], not null
	return openapi.GetPoolTimeline200JSONResponse{Items: items}, nil
}

// PoolTimeline returns the recent events of a Pool that the token may see.
func (h *Handler) PoolTimeline(ctx context.Context, namespace, name string) ([]v1.PoolEvent, error) {
	if err := h.pools.checkVisible(ctx, namespace, name); err != nil {
		return nil, err
	}
	return h.poolFleet.PoolTimeline(ctx, namespace, name)
}
