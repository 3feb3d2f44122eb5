// Package discoveryapi implements the /v1/discovery and /v1/bans operations on top of a fleet view.
package discoveryapi

import (
	"net/http"
	"strconv"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/sitesapi"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/pooluse"
)

// maxAge is the age at which a stale list is no longer served.
const maxAge = time.Minute

// Handler has one method per OpenAPI operation.
type Handler struct {
	View     *fleetview.View // only reports and bans work without it
	Bans     *feedback.Store
	Clock    fleetview.Clock
	Slots    *auth.WaitSlots // limits long polls and event streams
	Shutdown <-chan struct{} // closing it ends them

	PoolUse      *pooluse.Reporter // nil records no use
	StartTimeout time.Duration     // how long a request waits for a Pool's first proxy

	// Sessions, Signs, List and Statistics belong to this process's gateway. Each may be nil.
	Sessions   func(grant *access.Grant, id string) (exit, egressIP string, ok bool)
	Signs      func(grant *access.Grant, host string) bool
	List       *proxylist.File
	Statistics sitesapi.Gateway
	// OnGateway accepts reports however old the view is, because a gateway serves through outages.
	OnGateway bool

	documents documentCache
}

// Current returns the view's state, or a 503 if it is missing or too old. An empty list
// would wrongly tell clients to stop using their proxies.
func (h *Handler) Current() (fleetview.State, error) {
	switch state, ok := h.View.Current(); {
	case !ok:
		return state, problem.DiscoveryUnknown.New("the proxy list has not loaded yet")
	case state.Age > maxAge:
		return state, problem.DiscoveryUnknown.New(
			"the proxy list is too old; it was last refreshed at " + state.At.UTC().Format(time.RFC3339))
	default:
		return state, nil
	}
}

// staleSeconds returns the ageSeconds field, which is set only on stale responses.
func staleSeconds(state fleetview.State) int {
	if !state.Stale {
		return 0
	}
	return int(state.Age.Seconds())
}

// writeHeader starts a 200 response.
func writeHeader(w http.ResponseWriter, contentType string, age time.Duration) {
	setAge(w, age)
	w.Header().Set(echo.HeaderContentType, contentType)
	w.WriteHeader(http.StatusOK)
}

func setAge(w http.ResponseWriter, age time.Duration) {
	w.Header().Set("Age", strconv.Itoa(int(age.Seconds())))
}
