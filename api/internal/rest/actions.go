package rest

import (
	"cmp"
	"context"
	"net/http"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// DeleteProxy starts deleting a proxy. With skipCleanup it leaves the instance behind.
func (h *Handler) DeleteProxy(
	ctx context.Context, r openapi.DeleteProxyRequestObject,
) (openapi.DeleteProxyResponseObject, error) {
	deletion := v1.Deletion{Reason: r.Params.Reason, SkipCleanup: r.Params.SkipCleanup}
	req, err := h.proxies.prepareDelete(ctx, objectKey{r.Namespace, r.Name}, &deletion, r.Params.IfMatch, r.Params.Force)
	if err != nil {
		return nil, err
	}
	remove := h.fleet.Delete
	if deletion.SkipCleanup {
		remove = h.fleet.LeaveBehind
	}
	deleting, err := remove(ctx, r.Namespace, r.Name, deletion.Reason, req)
	if err != nil {
		return nil, h.proxies.notFoundAsPrecondition(req, err)
	}
	return awaitSettled(ctx, h, r.Params.Wait, h.proxies.respond(http.StatusAccepted, deleting))
}

// ReplaceProxy starts replacing a proxy's instance.
func (h *Handler) ReplaceProxy(
	ctx context.Context, r openapi.ReplaceProxyRequestObject,
) (openapi.ReplaceProxyResponseObject, error) {
	to := target{r.Namespace, r.Name, "replace"}
	if r.Params.Force {
		to.Message = "force replace" // not a repeat of a plain replace with the same key
	}
	why, req, err := prepareAction(ctx, h.proxies, to, writeHeaders{r.Params.IdempotencyKey, r.Params.IfMatch}, r.Body)
	if err != nil {
		return nil, err
	}
	req.Force = r.Params.Force
	replacing, err := h.fleet.Replace(ctx, r.Namespace, r.Name, cmp.Or(why.Reason, defaultReason), req)
	if err != nil {
		return nil, h.proxies.notFoundAsPrecondition(req, err)
	}
	return awaitSettled(ctx, h, r.Params.Wait, h.proxies.respond(http.StatusAccepted, replacing))
}

// RetryProxy retries a failed operation now.
func (h *Handler) RetryProxy(
	ctx context.Context, r openapi.RetryProxyRequestObject,
) (openapi.RetryProxyResponseObject, error) {
	to := target{r.Namespace, r.Name, "retry"}
	why, req, err := prepareAction(ctx, h.proxies, to, writeHeaders{r.Params.IdempotencyKey, r.Params.IfMatch}, r.Body)
	if err != nil {
		return nil, err
	}
	retrying, err := h.fleet.Retry(ctx, r.Namespace, r.Name, cmp.Or(why.Reason, defaultReason), req)
	if err != nil {
		return nil, h.proxies.notFoundAsPrecondition(req, err)
	}
	return awaitSettled(ctx, h, r.Params.Wait, h.proxies.respond(http.StatusAccepted, retrying))
}

// HoldProxy takes a proxy out of discovery.
func (h *Handler) HoldProxy(
	ctx context.Context, r openapi.HoldProxyRequestObject,
) (openapi.HoldProxyResponseObject, error) {
	to := target{r.Namespace, r.Name, "hold"}
	hold, req, err := prepareAction(ctx, h.proxies, to, writeHeaders{r.Params.IdempotencyKey, r.Params.IfMatch}, r.Body)
	if err != nil {
		return nil, err
	}
	hold.Reason = cmp.Or(hold.Reason, defaultReason)
	held, err := h.fleet.Hold(ctx, r.Namespace, r.Name, hold, req)
	if err != nil {
		return nil, h.proxies.notFoundAsPrecondition(req, err)
	}
	return awaitSettled(ctx, h, r.Params.Wait, h.proxies.respond(http.StatusOK, held))
}

// ResumeProxy returns a held proxy to discovery.
func (h *Handler) ResumeProxy(
	ctx context.Context, r openapi.ResumeProxyRequestObject,
) (openapi.ResumeProxyResponseObject, error) {
	to := target{r.Namespace, r.Name, "resume"}
	why, req, err := prepareAction(ctx, h.proxies, to, writeHeaders{r.Params.IdempotencyKey, r.Params.IfMatch}, r.Body)
	if err != nil {
		return nil, err
	}
	resumed, err := h.fleet.Resume(ctx, r.Namespace, r.Name, cmp.Or(why.Reason, defaultReason), req)
	if err != nil {
		return nil, h.proxies.notFoundAsPrecondition(req, err)
	}
	return awaitSettled(ctx, h, r.Params.Wait, h.proxies.respond(http.StatusOK, resumed))
}

// GetTimeline returns a proxy's recent events.
func (h *Handler) GetTimeline(
	ctx context.Context, r openapi.GetTimelineRequestObject,
) (openapi.GetTimelineResponseObject, error) {
	if err := h.proxies.checkVisible(ctx, r.Namespace, r.Name); err != nil {
		return nil, err
	}
	events, err := h.fleet.Timeline(ctx, r.Namespace, r.Name)
	if err != nil {
		return nil, err
	}
	items := append([]v1.Event{}, events...) // encode as [], not null
	return openapi.GetTimeline200JSONResponse{Items: items}, nil
}
