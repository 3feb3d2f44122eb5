package discoveryapi

import (
	"context"
	"time"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/internal/access"
)

// await calls done now and after each change of the view, until it returns true or the wait ends.
// A timeout is not an error. The caller holds a wait slot.
func (h *Handler) await(ctx context.Context, timeout time.Duration, done func() bool) error {
	deadline, stop := h.Clock.Ticker(timeout)
	defer stop()
	grant := access.Of(ctx)
	for {
		changed := h.View.Changed()
		if done() {
			return nil
		}
		select {
		case <-changed:
			continue
		case <-deadline:
		case <-h.Shutdown:
		case <-grant.Over():
			if grant.Removed() {
				return problem.Unauthenticated.New("token " + grant.Name + " was revoked")
			}
			return nil // the client's next request uses the token's new permissions
		case <-ctx.Done():
			return context.Cause(ctx) // such as the end of a session
		}
		done() // a write may not have been announced yet
		return nil
	}
}
