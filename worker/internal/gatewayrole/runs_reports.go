package gatewayrole

import (
	"net/http"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/localhost"
	"github.com/egressfleet/egressfleet/internal/gateway"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
)

const reportPath = "/v1/discovery/report"

// reportsOfRun returns the handler of a run's own paths. It has only the route with which a client reports a ban or a
// rate limit, so that the command cannot use the API even if its token could.
func (r *Role) reportsOfRun(port *runport.Port) http.Handler {
	options := r.Routes()
	options.Keys = &runKeys{gateway: r.gateway, port: port}
	options.Statistics = runStatistics{Gateway: r.gateway, port: port}
	routes := server.NewReportHandler(r.deps.View.Bans, options)
	return localhost.Guard(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		// The port has no login, and the command may be a browser, in which any site can send a request here.
		isFromPage := req.Header.Get("Origin") != ""
		if req.URL.Path != reportPath || isFromPage {
			http.Error(w, "the port of a run is only a proxy, and takes reports at "+reportPath, http.StatusForbidden)
			return
		}
		req.Header.Set("Authorization", "Bearer run")
		routes.ServeHTTP(w, req)
	}))
}

// runKeys gives every request the grant of a run.
type runKeys struct {
	gateway *gateway.Gateway
	port    *runport.Port

	// Caches are keyed by a grant's address, so a new one is made only when the token has been edited.
	mu       sync.Mutex
	token    *access.Grant
	narrowed *access.Grant
}

func (k *runKeys) Find(string) *access.Grant {
	token, err := k.gateway.GrantOfRun(k.port)
	if err != nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if token != k.token {
		k.token = token
		k.narrowed = access.ForRun(token)
	}
	return k.narrowed
}

func (*runKeys) Seal(access.Session) string { return "" }

func (*runKeys) Resume(string, time.Time) (*access.Grant, access.Session) {
	return nil, access.Session{}
}

func (*runKeys) Look() {}

// runStatistics also counts each report for a run.
type runStatistics struct {
	*gateway.Gateway
	port *runport.Port
}

func (s runStatistics) CountReport(grant *access.Grant, domain, exit string, kind v1.ReportKind) {
	s.CountReportOfRun(s.port, grant, domain, exit, kind)
}
