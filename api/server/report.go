package server

import (
	"context"
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/api/internal/discoveryapi"
	"github.com/egressfleet/egressfleet/api/internal/middleware"
	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/peers"
	"github.com/egressfleet/egressfleet/api/internal/request"
	"github.com/egressfleet/egressfleet/api/internal/rest"
	"github.com/egressfleet/egressfleet/api/internal/sitesapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/feedback"
)

// NewReportHandler returns a handler of only /v1/discovery/report, /v1/bans, /v1/sites and /v1/requests, for a
// gateway's port. It never asks other gateways. Without Temporal opts.View is nil; otherwise bans must be that view's.
// The caller runs both.
//
// The handler accepts no sessions. Without opts.Keys, the caller must keep other Unix users away from its port.
func NewReportHandler(bans *feedback.Store, opts Options) http.Handler {
	opts = opts.withDefaults()
	discovery := &discoveryapi.Handler{
		View: opts.View, Bans: bans, Clock: opts.Clock, Sessions: opts.Sessions, List: opts.List, OnGateway: true,
		Statistics: opts.Statistics, Signs: opts.Signs,
	}
	catalog := rest.NewCatalog(opts.LastChecks, opts.Clock, opts.Providers)
	sites := &sitesapi.Handler{
		Gateway: opts.Statistics, Prices: catalog.PromptPrices, Name: opts.GatewayAddress, ID: opts.GatewayID,
		Started: opts.Clock.Now(),
	}
	status := newStatusHandler(opts, catalog, discovery, sites)
	api := openapi.ServerInterfaceWrapper{
		Handler: openapi.NewStrictHandler(handlers{
			discoveryHandler: discovery, sitesHandler: sites, statusHandler: status,
		}, nil),
	}
	router := newRouter(opts)
	router.Use(auth.New(auth.Options{Keys: opts.Keys, Users: opts.users, Clock: opts.Clock}).Authenticate)
	router.POST(request.ReportPath, api.ReportProxy, checksOf("reportProxy")...)
	router.GET(request.StatusPath, api.GetStatus, checksOf("getStatus")...)
	router.GET("/v1/bans", api.ListBans, checksOf("listBans")...)
	router.POST("/v1/bans/lift", api.LiftBans, checksOf("liftBans")...)
	router.GET(request.SitesPath, api.ListSites, checksOf("listSites")...)
	router.POST(request.SitesPath+"/unpause", api.UnpauseSite, checksOf("unpauseSite")...)
	router.GET(request.RequestsPath, api.ListRequests, checksOf("listRequests")...)
	routes := peers.Greet(opts.GatewayID, router)

	handler := middleware.Normalize(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A gateway's server sets no deadlines for bodies, because it relays long transfers.
		controller, now := http.NewResponseController(w), time.Now()
		_ = controller.SetReadDeadline(now.Add(opts.Limits.Read)) // not every writer has deadlines
		_ = controller.SetWriteDeadline(now.Add(opts.Limits.Write))
		routes.ServeHTTP(w, r)
	}))
	return reportHandler{Handler: handler, status: status}
}

// reportHandler is also a status.Reporter, for a worker that has a gateway and no Server.
type reportHandler struct {
	http.Handler
	status *statusHandler
}

// Status is like Server.Status.
func (h reportHandler) Status(ctx context.Context) v1.FleetStatus { return h.status.OwnStatus(ctx) }
