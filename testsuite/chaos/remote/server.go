package remote

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/egressfleet/egressfleet/providers"
)

// Backend is a provider that Handler can serve.
type Backend interface {
	providers.Provider
	providers.Inventorier
}

// Handler serves b over HTTP. A client disconnect cancels the call's context.
func Handler(b Backend) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		raw, err := io.ReadAll(r.Body) // net/http detects a disconnect only after the body is drained
		var c request
		if err == nil {
			err = json.Unmarshal(raw, &c)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		_ = json.NewEncoder(w).Encode(serve(r.Context(), b, c)) // the client may have disconnected
	})
}

func serve(ctx context.Context, b Backend, c request) (r response) {
	var err error
	switch {
	case c.Op == providers.OpCreate && c.Request != nil:
		r.ID, err = b.Create(ctx, *c.Request)
	case c.Op == providers.OpGet:
		r.Instance, err = b.Get(ctx, c.ID)
	case c.Op == providers.OpDelete:
		err = b.Delete(ctx, c.ID)
	case c.Op == providers.OpList:
		var all providers.Inventory
		all, err = b.Inventory(ctx)
		r.Inventory = &all
	default:
		err = fmt.Errorf("op: %q is unknown or lacks its request", c.Op)
	}
	r.Fault = encodeError(err)
	return r
}
