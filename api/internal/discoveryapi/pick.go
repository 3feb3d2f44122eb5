package discoveryapi

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/discovery"
)

// PickProxy chooses one proxy.
func (h *Handler) PickProxy(
	ctx context.Context, r openapi.PickProxyRequestObject,
) (openapi.PickProxyResponseObject, error) {
	p := r.Params
	f := filters{p.Namespace, p.Pool, p.Provider, p.Region, p.Zone, p.Labels, string(p.Healthy), p.For}
	q, err := h.parseQuery(ctx, queryKey{filters: f, format: discovery.Format(p.Format)}, discovery.JSON, discovery.Text)
	if err != nil {
		return nil, err
	}
	if err := h.awaitStart(ctx, q, h.StartTimeout); err != nil {
		return nil, err
	}
	state, err := h.currentFor(q)
	if err != nil {
		return nil, err
	}
	pick := v1.Pick{
		Version: v1.DiscoveryVersion, GeneratedAt: state.At.UTC(), Stale: state.Stale, AgeSeconds: staleSeconds(state),
		Proxy: discovery.Pick(discovery.Part(state.Endpoints(), q.match), p.Sticky),
	}
	return pickResponse{pick, q.format, state.Age}, nil
}

type pickResponse struct {
	pick   v1.Pick
	format discovery.Format
	age    time.Duration
}

func (r pickResponse) VisitPickProxyResponse(w http.ResponseWriter) error {
	if r.format == discovery.JSON {
		writeHeader(w, echo.MIMEApplicationJSON, r.age)
		return json.NewEncoder(w).Encode(r.pick)
	}
	writeHeader(w, echo.MIMETextPlainCharsetUTF8, r.age)
	if r.pick.Proxy == nil {
		return nil
	}
	_, err := w.Write([]byte(r.pick.Proxy.URL + "\n"))
	return err
}
