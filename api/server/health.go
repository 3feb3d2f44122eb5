package server

import (
	"context"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/api/server/openapi"
)

// readyTimeout is short because readiness probes time out quickly.
const readyTimeout = 3 * time.Second

// GetHealth is the liveness check.
func (h handlers) GetHealth(
	context.Context, openapi.GetHealthRequestObject,
) (openapi.GetHealthResponseObject, error) {
	return openapi.GetHealth200JSONResponse{Status: openapi.Ok}, nil
}

// GetReadiness succeeds if Temporal is reachable and the proxy list has loaded.
func (h handlers) GetReadiness(
	ctx context.Context, _ openapi.GetReadinessRequestObject,
) (openapi.GetReadinessResponseObject, error) {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	if err := h.fleet.Ready(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", &problem{kind: notReady, detail: "Temporal is unreachable"}, err)
	}
	if !h.snapshot.loaded() {
		return nil, &problem{kind: notReady, detail: "the proxy list has not loaded yet"}
	}
	return openapi.GetReadiness200JSONResponse{Status: openapi.Ok}, nil
}
