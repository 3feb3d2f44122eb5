package rest

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/server/openapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
)

const defaultReason = "requested through the API"

// DeleteProxy starts deleting a proxy. With skipCleanup it leaves the instance behind.
func (h *Handler) DeleteProxy(
	ctx context.Context, r openapi.DeleteProxyRequestObject,
) (openapi.DeleteProxyResponseObject, error) {
	if err := checkNames(r.Namespace, r.Name); err != nil {
		return nil, err
	}
	deletion := v1.Deletion{Reason: r.Params.Reason, SkipCleanup: r.Params.SkipCleanup}
	if deletion.SkipCleanup && strings.TrimSpace(deletion.Reason) == "" {
		return nil, problem.MissingParameter.ForField("reason", deletion.Reason,
			"is required with skipCleanup")
	}
	if grant := access.Of(ctx); deletion.SkipCleanup && !grant.May(access.ScopeAdmin) {
		return nil, problem.Forbidden.ForField("skipCleanup", "true",
			"requires the admin scope, which token "+grant.Name+" lacks")
	}
	if err := deletion.Validate(); err != nil {
		return nil, err
	}
	if err := h.checkVisible(ctx, r.Namespace, r.Name); err != nil {
		return nil, err
	}
	remove := h.fleet.Delete
	if deletion.SkipCleanup {
		remove = h.fleet.LeaveBehind
	}
	generation, err := parseIfMatch(r.Params.IfMatch)
	if err != nil {
		return nil, err
	}
	req := fleet.Request{IfGeneration: generation, Force: r.Params.Force}
	deleting, err := remove(ctx, r.Namespace, r.Name, cmp.Or(deletion.Reason, defaultReason), req)
	if err != nil {
		return nil, notFoundAsPrecondition(req, err)
	}
	return h.awaitSettled(ctx, r.Params.Wait, proxyResponse{http.StatusAccepted, deleting, ""})
}

// ReplaceProxy starts replacing a proxy's instance.
func (h *Handler) ReplaceProxy(
	ctx context.Context, r openapi.ReplaceProxyRequestObject,
) (openapi.ReplaceProxyResponseObject, error) {
	to := target{r.Namespace, r.Name, "replace"}
	if r.Params.Force {
		to.Message = "force replace" // not a repeat of a plain replace with the same key
	}
	why, req, err := prepareAction(ctx, h, to, actionHeaders{r.Params.IdempotencyKey, r.Params.IfMatch}, r.Body)
	if err != nil {
		return nil, err
	}
	req.Force = r.Params.Force
	replacing, err := h.fleet.Replace(ctx, r.Namespace, r.Name, cmp.Or(why.Reason, defaultReason), req)
	if err != nil {
		return nil, notFoundAsPrecondition(req, err)
	}
	return h.awaitSettled(ctx, r.Params.Wait, proxyResponse{http.StatusAccepted, replacing, ""})
}

// RetryProxy retries a failed operation now.
func (h *Handler) RetryProxy(
	ctx context.Context, r openapi.RetryProxyRequestObject,
) (openapi.RetryProxyResponseObject, error) {
	to := target{r.Namespace, r.Name, "retry"}
	why, req, err := prepareAction(ctx, h, to, actionHeaders{r.Params.IdempotencyKey, r.Params.IfMatch}, r.Body)
	if err != nil {
		return nil, err
	}
	retrying, err := h.fleet.Retry(ctx, r.Namespace, r.Name, cmp.Or(why.Reason, defaultReason), req)
	if err != nil {
		return nil, notFoundAsPrecondition(req, err)
	}
	return h.awaitSettled(ctx, r.Params.Wait, proxyResponse{http.StatusAccepted, retrying, ""})
}

// HoldProxy takes a proxy out of discovery.
func (h *Handler) HoldProxy(
	ctx context.Context, r openapi.HoldProxyRequestObject,
) (openapi.HoldProxyResponseObject, error) {
	to := target{r.Namespace, r.Name, "hold"}
	hold, req, err := prepareAction(ctx, h, to, actionHeaders{r.Params.IdempotencyKey, r.Params.IfMatch}, r.Body)
	if err != nil {
		return nil, err
	}
	hold.Reason = cmp.Or(hold.Reason, defaultReason)
	held, err := h.fleet.Hold(ctx, r.Namespace, r.Name, hold, req)
	if err != nil {
		return nil, notFoundAsPrecondition(req, err)
	}
	return h.awaitSettled(ctx, r.Params.Wait, proxyResponse{http.StatusOK, held, ""})
}

// ResumeProxy returns a held proxy to discovery.
func (h *Handler) ResumeProxy(
	ctx context.Context, r openapi.ResumeProxyRequestObject,
) (openapi.ResumeProxyResponseObject, error) {
	to := target{r.Namespace, r.Name, "resume"}
	why, req, err := prepareAction(ctx, h, to, actionHeaders{r.Params.IdempotencyKey, r.Params.IfMatch}, r.Body)
	if err != nil {
		return nil, err
	}
	resumed, err := h.fleet.Resume(ctx, r.Namespace, r.Name, cmp.Or(why.Reason, defaultReason), req)
	if err != nil {
		return nil, notFoundAsPrecondition(req, err)
	}
	return h.awaitSettled(ctx, r.Params.Wait, proxyResponse{http.StatusOK, resumed, ""})
}

// GetTimeline returns a proxy's recent events.
func (h *Handler) GetTimeline(
	ctx context.Context, r openapi.GetTimelineRequestObject,
) (openapi.GetTimelineResponseObject, error) {
	if err := checkNames(r.Namespace, r.Name); err != nil {
		return nil, err
	}
	if err := h.checkVisible(ctx, r.Namespace, r.Name); err != nil {
		return nil, err
	}
	events, err := h.fleet.Timeline(ctx, r.Namespace, r.Name)
	if err != nil {
		return nil, err
	}
	items := append([]v1.Event{}, events...) // encode as [], not null
	return openapi.GetTimeline200JSONResponse{Items: items}, nil
}

// target identifies an action on a proxy.
type target struct{ Namespace, Name, Message string }

type actionBody interface {
	v1.Why | v1.Hold
	Validate() error
}

type actionHeaders struct{ key, ifMatch *string }

// prepareAction validates and authorises an action, whose body is optional. The field names of
// target and of the struct below are hashed into request IDs, so they must not change.
func prepareAction[M actionBody](
	ctx context.Context, h *Handler, to target, headers actionHeaders, body *M,
) (input M, req fleet.Request, err error) {
	if err = checkKey(headers.key); err == nil {
		err = checkNames(to.Namespace, to.Name)
	}
	if err == nil {
		req.IfGeneration, err = parseIfMatch(headers.ifMatch)
	}
	if err != nil {
		return input, req, err
	}
	if body != nil {
		input = *body
	}
	if err = input.Validate(); err == nil {
		err = h.checkVisible(ctx, to.Namespace, to.Name)
	}
	if err != nil {
		return input, req, err
	}
	req.ID, err = requestID(headers.key, struct {
		To   target
		Said M
	}{to, input})
	return input, req, err
}
