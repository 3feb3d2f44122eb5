package rest

import (
	"encoding/json"
	"net/http"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
)

// listResponse encodes one proxy at a time. The generated response type would buffer the whole
// list.
type listResponse openapi.ProxyList

func (l listResponse) VisitListProxiesResponse(w http.ResponseWriter) error    { return l.write(w) }
func (l listResponse) VisitListAllProxiesResponse(w http.ResponseWriter) error { return l.write(w) }

// write produces the same bytes as encoding/json.
func (l listResponse) write(w http.ResponseWriter) error {
	w.Header().Set(echo.HeaderContentType, echo.MIMEApplicationJSON)
	w.WriteHeader(http.StatusOK)
	prefix := `{"items":[`
	if l.Continue != "" {
		token, err := json.Marshal(l.Continue)
		if err != nil {
			return err
		}
		prefix = `{"continue":` + string(token) + `,"items":[`
	}
	for _, p := range l.Items {
		item, err := json.Marshal(p)
		if err != nil {
			return err
		}
		if _, err := w.Write(append([]byte(prefix), item...)); err != nil {
			return err
		}
		prefix = ","
	}
	if len(l.Items) > 0 {
		prefix = ""
	}
	_, err := w.Write([]byte(prefix + "]}\n"))
	return err
}
