package sitestats

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/api/access"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Order chooses the rows that come first in a Report.
type Order int

// The orders.
const (
	ByFailures Order = iota // paused sites, then the highest share of recent failures, their number, and RefusalRank
	ByRequests
	ByBytes
)

// Query selects the traffic of a Report.
type Query struct {
	Token string // if set, only this token's traffic is counted, also in Total
	Site  string // if set, Sites has only this site
	Proxy string // namespace/name; if set, only the traffic through it is counted, also in Total
	Order Order
	Limit int // of each list

	// Paused has the end of each site's pause. Unless Token or Proxy is set, such a site is listed without traffic too.
	Paused map[string]time.Time
	// Grant, if set, limits the exits in Site.ExitStates to those that it may use.
	Grant *access.Grant
}

// Report is a copy of part of a Table.
type Report struct {
	Since         time.Time // when counting began
	Total         Summary
	Sites         []Site
	Exits, Tokens []Summary
	SiteCount     int // before Query.Limit
	// Forgotten is the number of requests in Total whose site has made room for others.
	Forgotten int64
	History   History // of Query.Proxy, or else of Query.Site, or else of Total

	// A Table leaves these to the gateway.
	Ejected          []v1.ExitState
	Budgets          []v1.Budget
	Limits           v1.SiteLimits
	UnreachablePeers []v1.Gateway
	Signing          v1.Signing
}

// Site is the traffic to a site, and through each of its exits.
type Site struct {
	Summary
	Exits       []Summary
	PausedUntil time.Time // from Query.Paused

	// A Table leaves these to the gateway.
	RateLimit       float64 // requests a second; 0 is unlimited
	RateLimitShared bool
	ExitStates      []v1.ExitState
	Denied          bool
	ExitSelector    string
	Signed          bool
	Robots          []v1.RobotsFile
}

// Summary is the traffic of a site, an exit or a token.
type Summary struct {
	Name  string // the site, the exit's ID or the token's name
	Proxy string // namespace/name, for an exit of the fleet

	Requests       int64
	Outcomes       [outcomes]int64 // indexed by Outcome
	Statuses       map[int]int64   // of the responses that the gateway saw; may include OtherStatus
	Rate           float64         // requests a second that were sent in the last minute
	Sent, Received int64
	// ProviderBytes has the bytes in both directions by provider, and those of list entries under "".
	ProviderBytes map[string]int64

	Median, P95 time.Duration // of the latest responses; 0 without any
	Recent      [Steps]Point  // oldest first; the last is still being counted
	// FailingSince is when the current run of failures began, and zero if there is none. A run ends
	// with a success a minute after its last failure, or when that failure is no longer recent.
	FailingSince time.Time
	// Cause is the most frequent among the latest failures, or NoOutcome if none is recent.
	Cause Outcome

	// Refusals are not among the Requests. LastRefusals has only the rules whose latest refusal is recent.
	Refusals     map[v1.Rule]int64
	LastRefusals map[v1.Rule]time.Time
}

// Report returns the traffic that q selects.
func (t *Table) Report(q Query) Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	r := reporter{Query: q, origin: t.origin, now: now.Sub(t.origin)}
	exits := r.visible(t.exits.Values())
	siteExits := r.visible(t.siteExits.Values())
	tokens, sites := exits, siteExits // only these rows know their proxy
	if q.Proxy == "" {
		tokens = r.visible(t.tokens.Values())
		sites = r.visible(t.sites.Values())
	}
	report := Report{
		Since: t.since, Total: r.summarize("", tokens),
		Tokens: r.top(groupBy(tokens, tokenOf), nil), Exits: r.top(groupBy(exits, exitOf), nil),
	}
	report.Forgotten = report.Total.Requests
	for _, row := range sites {
		report.Forgotten -= row.requests()
	}

	bySite := r.selectSites(sites)
	exitsBySite := groupBy(siteExits, siteOf)
	report.SiteCount = len(bySite)
	for _, site := range r.top(bySite, q.Paused) {
		report.Sites = append(report.Sites, Site{
			Summary: site, Exits: r.top(groupBy(exitsBySite[site.Name], exitOf), nil), PausedUntil: q.Paused[site.Name],
		})
	}

	switch {
	case q.Proxy != "":
		report.History = historyOf(exits, detailStep, now)
	case q.Site != "":
		report.History = historyOf(bySite[q.Site], detailStep, now)
	default:
		report.History = historyOf(tokens, totalStep, now)
	}
	return report
}

// selectSites returns the rows of each site that the query lists.
func (r *reporter) selectSites(rows []*row) map[string][]*row {
	bySite := groupBy(rows, siteOf)
	if r.Token == "" && r.Proxy == "" { // a pause would tell a token what others crawl
		for site := range r.Paused {
			if _, listed := bySite[site]; !listed {
				bySite[site] = nil
			}
		}
	}
	maps.DeleteFunc(bySite, func(site string, _ []*row) bool { return r.Site != "" && site != r.Site })
	return bySite
}

func tokenOf(r *row) string { return r.token }
func siteOf(r *row) string  { return r.site }
func exitOf(r *row) string  { return r.exit }

func groupBy(rows []*row, name func(*row) string) map[string][]*row {
	groups := map[string][]*row{}
	for _, r := range rows {
		groups[name(r)] = append(groups[name(r)], r)
	}
	return groups
}

// reporter summarizes rows while the Table is locked.
type reporter struct {
	Query
	origin time.Time
	now    time.Duration
}

// visible returns the rows that the query may count, brought up to date.
func (r *reporter) visible(rows []*row) []*row {
	rows = slices.DeleteFunc(rows, func(row *row) bool {
		ofOtherToken := r.Token != "" && row.token != r.Token
		ofOtherProxy := r.Proxy != "" && row.proxy != r.Proxy
		return ofOtherToken || ofOtherProxy
	})
	for _, row := range rows {
		row.advance(r.now)
	}
	return rows
}

// top summarizes the first groups in the query's order.
func (r *reporter) top(groups map[string][]*row, paused map[string]time.Time) []Summary {
	type ranked struct {
		name string
		rank rank
	}
	order := make([]ranked, 0, len(groups))
	for name, rows := range groups {
		_, isPaused := paused[name]
		order = append(order, ranked{name, r.rank(rows, isPaused)})
	}
	slices.SortFunc(order, func(a, b ranked) int {
		return cmp.Or(slices.Compare(b.rank[:], a.rank[:]), strings.Compare(a.name, b.name))
	})
	summaries := make([]Summary, min(len(order), r.Limit))
	for i := range summaries {
		summaries[i] = r.summarize(order[i].name, groups[order[i].name])
	}
	return summaries
}

// rank is the sort keys of a group, most significant first.
type rank [6]float64

func (r *reporter) rank(rows []*row, isPaused bool) rank {
	var failed, recent, requests, bytes float64
	refused := false
	for _, row := range rows {
		refused = refused || row.hasRecentRefusal(r.now)
		for _, p := range row.points {
			failed += float64(p.Failed)
			recent += float64(p.Requests)
		}
		requests += float64(row.requests())
		bytes += float64(row.sent + row.received)
	}
	switch r.Order {
	case ByRequests:
		return rank{requests, bytes}
	case ByBytes:
		return rank{bytes, requests}
	default:
		var paused float64
		if isPaused {
			paused = 1
		}
		return rank{paused, FailureRank(failed, recent), failed, RefusalRank(refused, recent), recent, requests}
	}
}

// FailureRank is the share of requests that failed, as if two more had succeeded. A broad crawl meets many dead hosts
// once each, and they would otherwise all outrank a site at which most of a thousand requests fail.
func FailureRank(failed, requests float64) float64 { return failed / (requests + 2) }

func (r *reporter) summarize(name string, rows []*row) Summary {
	s := Summary{Name: name, ProviderBytes: map[string]int64{}, Statuses: map[int]int64{}}
	var latencies []float32
	var causes [outcomes]int
	for _, row := range rows {
		s.add(row)
		if row.exit == name && row.proxy != "" {
			s.Proxy = row.proxy // the last row is the one that was used last
		}
		s.Rate += row.rate(r.now)
		latencies = append(latencies, row.latencies[:min(row.responses, latencySamples)]...)
		for _, cause := range unroll(row.causes[:], row.runLength) {
			if causes[cause]++; causes[cause] > causes[s.Cause] {
				s.Cause = cause
			}
		}
		since := r.origin.Add(row.failingSince)
		if row.failing && (s.FailingSince.IsZero() || since.Before(s.FailingSince)) {
			s.FailingSince = since
		}
	}
	s.Refusals, s.LastRefusals = r.sumRefusals(rows)
	slices.Sort(latencies)
	s.Median, s.P95 = percentile(latencies, 50), percentile(latencies, 95)
	return s
}

func (s *Summary) add(r *row) {
	r.statuses.addTo(s.Statuses)
	s.Requests, s.Sent, s.Received = s.Requests+r.requests(), s.Sent+r.sent, s.Received+r.received
	for outcome, n := range r.counts {
		s.Outcomes[outcome] += n
	}
	for _, p := range r.providers {
		s.ProviderBytes[p.provider] += p.bytes
	}
	for i := range s.Recent {
		p := r.points[(r.lastStep+1+i)%Steps]
		s.Recent[i].Requests += p.Requests
		s.Recent[i].Failed += p.Failed
	}
}

// percentile uses the nearest rank.
func percentile(sorted []float32, percent int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	seconds := sorted[(len(sorted)*percent+99)/100-1]
	return time.Duration(float64(seconds) * float64(time.Second)).Round(time.Microsecond)
}
