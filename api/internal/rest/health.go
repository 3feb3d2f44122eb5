package rest

import (
	"context"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/problem"
)

// readyTimeout is short because readiness probes time out quickly.
const readyTimeout = 3 * time.Second

// GetHealth is the liveness check.
func (h *Handler) GetHealth(
	context.Context, openapi.GetHealthRequestObject,
) (openapi.GetHealthResponseObject, error) {
	return openapi.GetHealth200JSONResponse{Status: openapi.Ok}, nil
}

// GetReadiness succeeds if Temporal is reachable and the proxy list has loaded.
func (h *Handler) GetReadiness(
	ctx context.Context, _ openapi.GetReadinessRequestObject,
) (openapi.GetReadinessResponseObject, error) {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	if err := h.fleet.Ready(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", problem.NotReady.New("Temporal is unreachable"), err)
	}
	if !h.view.Loaded() {
		return nil, problem.NotReady.New("the proxy list has not loaded yet")
	}
	return openapi.GetReadiness200JSONResponse{Status: openapi.Ok}, nil
}
