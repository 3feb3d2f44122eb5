// Package statusapi implements /v1/status. It collects what the token may see, and package status judges it.
package statusapi

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/rest"
	"github.com/egressfleet/egressfleet/api/internal/sitesapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

const (
	// catchUpTimeout is how long a request waits for fresh proxies. It then uses those that are known.
	catchUpTimeout = 2 * time.Second
	// startTime is how long a new process may take to read the fleet before Temporal is blamed, and how long its
	// supervisor may take to apply the Pool file before the fleet counts as empty.
	startTime = 10 * time.Second
	// requestsRead is how many of the latest requests are searched for the error behind a problem.
	requestsRead = 200
)

// Handler serves the status, also without Temporal. None of its sources may block for more than a few seconds.
type Handler struct {
	Clock   fleetview.Clock
	Started time.Time
	Catalog *rest.Catalog
	Sites   *sitesapi.Handler
	Bans    func(context.Context, v1.BanSelector) (v1.BanList, error)

	// The rest are optional.
	View       *fleetview.View
	Collection *rest.CollectionCache
	Process    func(context.Context) status.Process
	Runs       func() []v1.Run
	GatewayURL *url.URL
	// NeedsProxies is true if the gateway is in this process, and has no list of upstreams.
	NeedsProxies bool
	// HasList is true if that gateway has one.
	HasList bool
	// HasPeers is true if gateway.peers is set, even if Sites does not ask them.
	HasPeers bool
}

// GetStatus refreshes the view first, so that a user who has just made a change sees its effect.
func (h *Handler) GetStatus(
	ctx context.Context, _ openapi.GetStatusRequestObject,
) (openapi.GetStatusResponseObject, error) {
	h.catchUp(ctx)
	return openapi.GetStatus200JSONResponse(h.Status(ctx)), nil
}

// OwnStatus is GetStatus for the process itself. It lacks the traffic and the problems of other gateways, for which
// the process has no token.
//
// Every process calls it at intervals, and they share Temporal's limit on listings. So it leaves a current view alone.
func (h *Handler) OwnStatus(ctx context.Context) v1.FleetStatus {
	if h.View != nil {
		state, loaded := h.View.Current()
		if !loaded || state.Stale || state.Restored {
			h.catchUp(ctx)
		}
	}

	in := status.Input{OmitsPeers: h.HasPeers}
	if h.Sites.Gateway == nil { // a gateway reports its peers as PeerUnreachable
		in.Known = status.GatewaysDown(h.Sites.Peers.Ping(ctx))
	}
	alone := *h
	alone.Sites = &sitesapi.Handler{Gateway: h.Sites.Gateway, Prices: h.Sites.Prices, Name: h.Sites.Name, ID: h.Sites.ID}
	return alone.statusWith(access.With(ctx, access.Everything()), in)
}

func (h *Handler) catchUp(ctx context.Context) {
	if h.View == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_, _ = h.View.ListPools(ctx) // which refreshes the proxies too; a failure leaves the view stale
}

// CatchUpIfEmpty refreshes a view that is current and has no proxy to use. Until its next turn, such a view would
// advise creating a Pool that has just been created, or scaling up one that is growing. Listing an empty fleet costs
// little.
func (h *Handler) CatchUpIfEmpty(ctx context.Context) {
	state, loaded := h.View.Current()
	if !h.NeedsProxies || !loaded || state.Stale {
		return
	}
	hasProxy := slices.ContainsFunc(state.Proxies, func(p *v1.Proxy) bool { return p.Status.Phase != v1.PhaseDeleting })
	if !hasProxy {
		h.catchUp(ctx)
	}
}

// Status is GetStatus without the refresh.
func (h *Handler) Status(ctx context.Context) v1.FleetStatus {
	return h.statusWith(ctx, status.Input{})
}

// statusWith completes in and judges it. It asks its slow sources at once, so that their timeouts do not add up. Each
// sets fields of its own.
func (h *Handler) statusWith(ctx context.Context, in status.Input) v1.FleetStatus {
	grant := access.Of(ctx)
	in.NeedsProxies = h.NeedsProxies && !grant.Restricted()
	if h.GatewayURL != nil {
		in.ProxyURL = h.GatewayURL.String()
	}
	var process status.Process
	var ofPeers []v1.FleetProblem
	var sources sync.WaitGroup
	sources.Go(func() { h.addProviders(ctx, &in) })
	sources.Go(func() { h.addTraffic(ctx, &in) })
	if grant.SeesEverything() {
		sources.Go(func() { ofPeers = h.peerProblems(ctx) })
	}
	if h.Process != nil && grant.SeesEverything() {
		sources.Go(func() { process = h.Process(ctx) })
	}
	if h.Collection != nil && grant.SeesEverything() {
		sources.Go(func() {
			last, _ := h.Collection.Get(ctx) // a stale view says that Temporal is down
			in.Unowned = last.Unowned
		})
	}
	sources.Wait()

	in.Now = h.Clock.Now()
	in.Known = append(in.Known, process.Problems...)
	in.Audited = process.Supervised
	in.AwaitsPoolFile = process.Supervised && in.Now.Sub(h.Started) < startTime
	in.Runs = h.VisibleRuns(ctx)
	h.addFleet(grant, process, &in)
	in.Known = addDistinct(in.Known, ofPeers)
	bans, _ := h.Bans(ctx, v1.BanSelector{}) // a stale view says why there are none
	in.Bans = bans.Items
	if grant.Restricted() {
		maps.DeleteFunc(in.Checks, func(provider string, _ v1.ProviderCheck) bool { return !uses(in.Proxies, provider) })
	}
	return status.Of(in)
}

// VisibleRuns returns none to a restricted token, because a run's figures cover every site and every exit.
func (h *Handler) VisibleRuns(ctx context.Context) []v1.Run {
	if h.Runs == nil || !access.Of(ctx).SeesEverything() {
		return nil
	}
	return h.Runs()
}

func uses(proxies []*v1.Proxy, provider string) bool {
	return slices.ContainsFunc(proxies, func(p *v1.Proxy) bool { return p.Spec.Provider == provider })
}

func (h *Handler) addProviders(ctx context.Context, in *status.Input) {
	if h.View != nil {
		in.Prices = h.Catalog.Prices(ctx)
		in.Checks = h.Catalog.LatestChecks()
	}
	if h.View == nil || !access.Of(ctx).SeesEverything() {
		return
	}
	in.HasList = h.HasList
	list, hasFile := h.Catalog.Providers(ctx)
	in.HasProvidersFile = hasFile && list.Configuration.State != v1.ConfigurationFailed
	in.Providers = list.Items
	if !in.HasProvidersFile {
		in.Providers = status.ProvidersOf(in.Checks)
	}
}

// addTraffic ignores errors, which mean that there is no gateway. One that does not answer is in the statistics.
func (h *Handler) addTraffic(ctx context.Context, in *status.Input) {
	statistics, err := h.Sites.Statistics(ctx, openapi.ListSitesParams{})
	if err != nil {
		return
	}
	in.Statistics = &statistics
	if !statistics.Total.FailingSince.IsZero() {
		list, _ := h.Sites.Requests(ctx, openapi.ListRequestsParams{Limit: requestsRead})
		in.Requests = list.Items
	}
}

func (h *Handler) addFleet(grant *access.Grant, process status.Process, in *status.Input) {
	if h.View == nil {
		return
	}

	state, loaded := h.View.Current()
	pools, poolsLoaded := h.View.Pools()
	current := loaded && !state.Stale && !state.Restored
	poolsFailure := h.View.PoolsFailure()
	in.Stale = !current || !poolsLoaded || poolsFailure != nil

	starting := !h.View.Loaded() && in.Now.Sub(h.Started) < startTime
	switch {
	case !in.Stale, process.Has(v1.ProblemTemporalDown):
	case starting:
		in.Known = append(in.Known, status.WorkerStarting())
	default:
		failure := ""
		err := cmp.Or(h.View.Failure(), poolsFailure)
		if err != nil && grant.SeesEverything() {
			failure = err.Error()
		}
		var since time.Time
		if loaded && !state.Restored {
			since = state.At
		}
		problem := status.TemporalDown(failure, since, process.TemporalFix())
		if codec.IsUnreadable(err) {
			problem = status.KeyMissing("The worker", failure, since,
				"Put the key into the directory of codec.keys. A worker that was started without that setting needs a restart.")
		}
		in.Known = append(in.Known, problem)
	}

	if !loaded || state.Restored { // a restored view has only what a gateway needs
		return
	}
	for _, p := range state.Proxies {
		if grant.Sees(p.Metadata.Namespace, p.Metadata.Labels) {
			in.Proxies = append(in.Proxies, p)
		}
	}
	for _, p := range pools {
		if grant.Sees(p.Metadata.Namespace, p.Spec.Template.Labels) {
			in.Pools = append(in.Pools, p)
		}
	}
}
