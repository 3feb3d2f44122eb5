package gateway

import (
	"cmp"
	"net/http"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

// Statistics returns the traffic that this gateway has carried. q.Site may be any host of a site.
func (g *Gateway) Statistics(q sitestats.Query) v1.Statistics {
	grant := cmp.Or(q.Grant, access.Everything())
	selected, isSelected := g.admission.ParseSite(q.Site)
	if isSelected {
		q.Site = selected.Name
	}
	q.Paused = g.pausedSites(grant)
	q.Slowed = g.slowedSites(grant)
	report := g.stats.Report(q)
	report.Ejected = g.balancer.Ejected(grant, q.Limit)
	overflowedAt := timing.Latest(g.robotsCache.LastRefetch(), g.admission.LastFull())
	if time.Since(overflowedAt) < sitestats.Steps*sitestats.Step {
		report.SitesOverflowedAt = overflowedAt.UTC()
	}
	report.Budgets = g.opts.Ledger.Report()
	report.Limits = siteLimitsOf(g.settings.Load())
	report.Limits.HeldSite = g.heldSite(q.Token)
	report.Signing = g.signingReport(q.Token)
	report.Rejections = g.dispatcher.recorder.rejections.List(q.Token)
	report.Rejections = report.Rejections[:min(len(report.Rejections), q.Limit)]
	report.ListEntries, report.ListEntryCount = g.balancer.ListEntries(grant, q.Limit)
	if q.Token == "" {
		report.UnreachablePeers = g.opts.Peers.Unreachable()
	} else {
		report.Budgets = budgetsShownTo(q.Token, report.Budgets, g.providersOf(grant))
	}

	if isSelected && len(report.Sites) == 0 {
		report.Sites = []v1.SiteTraffic{{
			Traffic:     sitestats.NoTraffic(q.Site),
			Exits:       []v1.Traffic{},
			PausedUntil: q.Paused[q.Site].UTC(),
			Slowdown:    q.Slowed[q.Site],
		}}
		report.SiteCount = 1
	}
	if isSelected && grant.SeesSite(selected.Name) {
		report.Sites[0].ExitStates = g.balancer.ExitStates(balancer.StateQuery{
			Grant: grant, Site: selected.Name, Has: selected.Has, Rest: selected.Rest, Only: g.robotsExits(selected),
		})
	}
	for i, site := range report.Sites {
		report.Sites[i].PausedAfterErrors = !site.PausedUntil.IsZero() && g.isPausedAfterErrors(site.Name)
		if grant.SeesSite(site.Name) {
			g.describeLimits(&report.Sites[i], grant, q.Token)
		}
	}
	g.addUnenforced(&report, q.Token, q.Limit)
	if q.Token == "" {
		g.addAddresses(&report)
	}
	return report
}

// addAddresses gives each list entry in a report its address. With the address, a client that can reach the entry may
// get around the gateway, so it is only for a token that sees everything.
func (g *Gateway) addAddresses(report *v1.Statistics) {
	if report.ListEntryCount == 0 {
		return
	}

	fields := map[string][]*string{} // by exit
	addRows := func(rows []v1.Traffic) {
		for i, row := range rows {
			fields[row.Name] = append(fields[row.Name], &rows[i].Address)
		}
	}
	addStates := func(states []v1.ExitState) {
		for i, state := range states {
			fields[state.Name] = append(fields[state.Name], &states[i].Address)
		}
	}

	addRows(report.Exits)
	addStates(report.Ejected)
	addStates(report.ListEntries)
	for _, site := range report.Sites {
		addRows(site.Exits)
		addStates(site.ExitStates)
	}

	for _, m := range g.balancer.Candidates() {
		if m.Resource != nil {
			continue
		}
		for _, field := range fields[m.ExitID] {
			*field = m.Addr
		}
	}
}

// pausedSites returns until when the requests of a token are held back, by site.
func (g *Gateway) pausedSites(grant *access.Grant) map[string]time.Time {
	paused := map[string]time.Time{}
	for site, byExit := range g.admission.Pauses() {
		if !grant.SeesSite(site) {
			continue
		}
		until := byExit[""]
		if rested := g.firstRested(grant, site, byExit); rested.After(until) {
			until = rested
		}
		if !until.IsZero() {
			paused[site] = until
		}
	}
	return paused
}

func (g *Gateway) isPausedAfterErrors(name string) bool {
	site, isValid := g.admission.ParseSite(name)
	return isValid && site.ErrorStatus() != 0
}

// firstRested returns when the first of a token's exits may be used for a site again, if all of them are paused.
// With backoff: exit, that is as good as a pause of the site.
func (g *Gateway) firstRested(grant *access.Grant, site string, pauses map[string]time.Time) (first time.Time) {
	banned := g.opts.Bans.For(site)
	for _, m := range g.balancer.Candidates() {
		if !m.VisibleTo(grant) || banned(m.ExitID) {
			continue
		}
		until, isPaused := pauses[m.ExitID]
		if !isPaused {
			return time.Time{}
		}
		if first.IsZero() || until.Before(first) {
			first = until
		}
	}
	return first
}

// Requests returns the latest requests. q.Site may be any host of a site.
func (g *Gateway) Requests(q requestlog.Query) (v1.GatewayRequestList, error) {
	if s, ok := g.admission.ParseSite(q.Site); ok {
		q.Has = s.Has
	}
	return g.requests.List(q)
}

// Unpause lifts the pause and the slowdown of the site that a host belongs to, and those of its exits.
func (g *Gateway) Unpause(host string) v1.Unpaused {
	s, ok := g.admission.ParseSite(host)
	if !ok { // no request can have named it
		return v1.Unpaused{Site: host}
	}
	lifted := s.Unpause()
	if lifted != (pacing.Lifted{}) {
		g.stats.EndFailures(s.Name)
	}
	return v1.Unpaused{
		Site: s.Name, PausedUntil: lifted.Until.UTC(), Exits: lifted.Exits,
		SpacingSeconds: lifted.Spacing.Seconds(), SlowedExits: lifted.SlowedExits,
	}
}

// CountReport adds a client's report to the statistics, which otherwise see no status inside a tunnel.
// exit is an egress IP or a list entry's ID, or empty if it is unknown.
func (g *Gateway) CountReport(grant *access.Grant, domain, exit string, kind v1.ReportKind) {
	g.CountReportOfRun(nil, grant, domain, exit, kind)
}

// CountReportOfRun is CountReport for a report that also counts for a run, unless run is nil.
func (g *Gateway) CountReportOfRun(run *runport.Port, grant *access.Grant, domain, exit string, kind v1.ReportKind) {
	s, ok := g.admission.ParseSite(domain)
	outcome := outcomeOfReport(kind)
	if !ok || outcome == sitestats.NoOutcome {
		return
	}
	// A client reports each rate limit, for the sake of the pause, even where the gateway has seen it too.
	if outcome == sitestats.RateLimited && g.stats.HasSeenFailure(grant.Name, s.Name) {
		return
	}
	sample := sitestats.Sample{
		Token: grant.Name, Site: s.Name, Exit: sitestats.Exit{ID: exit}, Outcome: outcome, Reported: true,
		Run: run.Work(),
	}
	g.stats.Add(sample)
	run.Count(&sample)
}

func outcomeOfResponse(rule *siterule.Rule, resp *http.Response) sitestats.Outcome {
	_, limited := admission.RateLimitOf(rule, resp, time.Now())
	switch status := resp.StatusCode; {
	case rule.IsBan(status), deniesAccess(status) && !limited:
		return sitestats.Denied
	case limited:
		return sitestats.RateLimited
	case status >= http.StatusInternalServerError:
		return sitestats.SiteError
	default:
		return sitestats.OK
	}
}

// deniesAccess tells the statuses that refuse a client from the other 4xx, which are normal answers about a page.
func deniesAccess(status int) bool {
	switch status {
	case http.StatusUnauthorized, http.StatusPaymentRequired, http.StatusForbidden, http.StatusProxyAuthRequired,
		http.StatusUnavailableForLegalReasons:
		return true
	default:
		return false
	}
}

// outcomeOfFailure leaves an unclear fault with the site, unless it has had the exit ejected, or the exit has sent an
// error page that does not blame the site.
func outcomeOfFailure(failure *proxyerr.Error, ejected bool) sitestats.Outcome {
	isOwnPage := failure.Fault == proxyerr.FaultUnclear && failure.Received != 0
	if ejected || failure.ExitsDown || failure.Fault == proxyerr.FaultUpstream || failure.IsRefusal() || isOwnPage {
		return sitestats.ExitError
	}
	return sitestats.SiteError
}

func outcomeOfReport(kind v1.ReportKind) sitestats.Outcome {
	switch kind {
	case v1.ReportBanned, v1.ReportCaptcha, v1.ReportDenied:
		return sitestats.Denied
	case v1.ReportRateLimited:
		return sitestats.RateLimited
	case v1.ReportTimeout, v1.ReportSiteError:
		return sitestats.SiteError
	default:
		return sitestats.NoOutcome
	}
}
