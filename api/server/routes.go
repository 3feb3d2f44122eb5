package server

import (
	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/api/internal/discoveryapi"
	"github.com/egressfleet/egressfleet/api/internal/middleware"
	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/peers"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/request"
	"github.com/egressfleet/egressfleet/api/internal/rest"
	"github.com/egressfleet/egressfleet/api/internal/sitesapi"
	"github.com/egressfleet/egressfleet/api/internal/statusapi"
	"github.com/egressfleet/egressfleet/api/internal/web"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

type (
	restHandler      = rest.Handler
	discoveryHandler = discoveryapi.Handler
	sitesHandler     = sitesapi.Handler
	statusHandler    = statusapi.Handler
)

// handlers implements openapi.StrictServerInterface.
type handlers struct {
	*restHandler
	*discoveryHandler
	*sitesHandler
	*statusHandler
}

var (
	waitParameter       = []string{"wait"}
	deleteParameters    = []string{"skipCleanup", "reason", "wait", "force"}
	endpointFilters     = []string{"namespace", "pool", "provider", "region", "zone", "labels", "healthy"}
	discoveryParameters = append([]string{"for", request.TokenParameter}, endpointFilters...)
)

// operations holds the required scope and the allowed query parameters by operationId. The
// health checks are absent, because they need no token and ignore their query.
var operations = map[string]struct {
	scope access.Scope
	query []string
}{
	"listProviders":   {access.ScopeRead, nil},
	"listProxies":     {access.ScopeRead, rest.ListParameters},
	"listAllProxies":  {access.ScopeRead, rest.ListParameters},
	"getProxy":        {access.ScopeRead, nil},
	"getTimeline":     {access.ScopeRead, nil},
	"applyProxy":      {access.ScopeWrite, waitParameter},
	"deleteProxy":     {access.ScopeWrite, deleteParameters},
	"replaceProxy":    {access.ScopeWrite, []string{"wait", "force"}},
	"retryProxy":      {access.ScopeWrite, waitParameter},
	"holdProxy":       {access.ScopeWrite, waitParameter},
	"resumeProxy":     {access.ScopeWrite, waitParameter},
	"listPools":       {access.ScopeRead, rest.PoolListParameters},
	"listAllPools":    {access.ScopeRead, rest.PoolListParameters},
	"getPool":         {access.ScopeRead, nil},
	"getPoolTimeline": {access.ScopeRead, nil},
	"applyPool":       {access.ScopeWrite, waitParameter},
	"deletePool":      {access.ScopeWrite, deleteParameters},
	"scalePool":       {access.ScopeWrite, waitParameter},
	"rotatePool":      {access.ScopeWrite, waitParameter},
	"pickProxy":       {access.ScopeDiscovery, append([]string{"format", "sticky"}, discoveryParameters...)},
	"watchDiscovery":  {access.ScopeDiscovery, discoveryParameters},
	"reportProxy":     {access.ScopeDiscovery, endpointFilters},
	"listBans":        {access.ScopeRead, []string{"domain", "exit", "namespace", "pool", "proxy"}},
	"liftBans":        {access.ScopeWrite, nil},
	"getStatus":       {access.ScopeRead, nil},
	"listSites":       {access.ScopeRead, []string{"site", "proxy", "order", "limit"}},
	"unpauseSite":     {access.ScopeWrite, nil},
	"listRequests":    {access.ScopeRead, []string{"site", "failed", "after", "limit"}},
	"getDiscovery": {
		access.ScopeDiscovery, append([]string{"format", "limit", "shuffle", "wait"}, discoveryParameters...),
	},
}

// checksOf returns the middleware that checks an operation's scope and query.
func checksOf(id string) []echo.MiddlewareFunc {
	return []echo.MiddlewareFunc{auth.Require(operations[id].scope), request.CheckParameters(operations[id].query)}
}

// newRouter returns a router with the middleware that precedes authentication.
func newRouter(opts Options) *echo.Echo {
	e := echo.New()
	e.Logger = opts.Logger
	e.Binder = request.Binder{MaxBytes: opts.Limits.BodyBytes}
	e.Use(
		middleware.Trace(opts.Traces),
		middleware.Log(opts.Logger, opts.Clock.Now),
		middleware.Timeout(opts.Limits.Handler, opts.Limits.Write),
		middleware.DefaultHeaders,
		problem.Respond,
	)
	return e
}

func (s *Server) registerRoutes(fleet Fleet, opts Options) {
	proxies := rest.New(fleet, s.view, opts.Clock, opts.Providers, s.stopping)
	s.rest = proxies
	discovery := &discoveryapi.Handler{
		View: s.view, Bans: s.view.Bans(), Clock: opts.Clock, Slots: s.watchers, Shutdown: s.stopping,
		Sessions: opts.Sessions, List: opts.List, Statistics: opts.Statistics, Signs: opts.Signs,
		PoolUse: s.poolUse, StartTimeout: opts.Limits.Handler / 2, // leaves time to respond
	}
	sites := &sitesapi.Handler{
		Gateway: opts.Statistics, Prices: proxies.PromptPrices, Name: opts.GatewayAddress, ID: opts.GatewayID,
		Started: opts.Clock.Now(),
	}
	if len(opts.GatewayPeers) > 0 {
		sites.Peers = &peers.Client{
			List: peerlist.List{Entries: opts.GatewayPeers}, OwnID: opts.GatewayID, CertificateFile: opts.GatewayCertificateFile,
		}
	}
	status := newStatusHandler(opts, proxies.Catalog, discovery, sites)
	s.status = status
	status.Collection = &rest.CollectionCache{Load: fleet.LastCollection, Clock: opts.Clock}
	pages := &web.Handler{
		Fleet: fleet, REST: proxies, Bans: discovery, Current: discovery.Current, Clock: opts.Clock,
		LoginRequired: s.auth.Enabled(), WorkflowURL: opts.WorkflowURL, PoolWorkflowURL: opts.PoolWorkflowURL,
		GatewayURL: opts.GatewayURL, Sites: sites, Status: status.Status, Collection: status.Collection,
		Secrets: opts.Secrets, Pools: s.view.Pools, Runs: status.VisibleRuns, CatchUpIfEmpty: status.CatchUpIfEmpty,
	}

	s.echo.Use(
		pages.RenderErrors,
		middleware.AllowHead,
		peers.Refuse,
		s.auth.RequireOwner,
		s.auth.Authenticate,
	)
	if opts.Codec != nil { // Temporal's remote codec protocol
		s.echo.Any("/codec/*", echo.WrapHandler(opts.Codec))
	}
	s.auth.Register(s.echo)
	pages.Register(s.echo)

	checks := map[string][]echo.MiddlewareFunc{}
	for id := range operations {
		checks[id] = checksOf(id)
	}
	api := openapi.NewStrictHandler(handlers{proxies, discovery, sites, status}, nil)
	openapi.RegisterHandlersWithOptions(s.echo, api, openapi.RegisterHandlersOptions{OperationMiddlewares: checks})
}

func newStatusHandler(
	opts Options, catalog *rest.Catalog, discovery *discoveryapi.Handler, sites *sitesapi.Handler,
) *statusapi.Handler {
	return &statusapi.Handler{
		Clock: opts.Clock, Started: opts.Clock.Now(), Catalog: catalog, Sites: sites,
		Bans: discovery.VisibleBans, View: discovery.View,
		Process: opts.Process, GatewayURL: opts.GatewayURL, NeedsProxies: opts.Statistics != nil && opts.List == nil,
		HasList: opts.List != nil, HasPeers: len(opts.GatewayPeers) > 0, Runs: opts.Runs,
	}
}
