package sitestats

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// Order chooses the rows that come first in a Report.
type Order int

// The orders.
const (
	ByFailures Order = iota // most recent failures, then most recent requests
	ByRequests
	ByBytes
)

// Query selects the traffic of a Report.
type Query struct {
	Token string // if set, only this token's traffic is counted, also in Total
	Site  string // if set, Sites has only this site
	Order Order
	Limit int // of each list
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
}

// Site is the traffic to a site, and through each of its exits.
type Site struct {
	Summary
	Exits []Summary
}

// Summary is the traffic of a site, an exit or a token.
type Summary struct {
	Name  string // the site, the exit's ID or the token's name
	Proxy string // namespace/name, for an exit of the fleet

	Requests       int64
	Outcomes       [outcomes]int64 // indexed by Outcome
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
}

// Report returns the traffic that q selects.
func (t *Table) Report(q Query) Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := reporter{Query: q, origin: t.origin, now: time.Since(t.origin)}
	tokens, sites := r.visible(t.tokens.Values()), r.visible(t.sites.Values())
	report := Report{
		Since: t.since, Total: r.summarize("", tokens),
		Tokens: r.top(groupBy(tokens, tokenOf)), Exits: r.top(groupBy(r.visible(t.exits.Values()), exitOf)),
	}
	report.Forgotten = report.Total.Requests
	for _, row := range sites {
		report.Forgotten -= row.requests()
	}
	bySite, exitsBySite := groupBy(sites, siteOf), groupBy(r.visible(t.siteExits.Values()), siteOf)
	maps.DeleteFunc(bySite, func(site string, _ []*row) bool { return q.Site != "" && site != q.Site })
	report.SiteCount = len(bySite)
	for _, site := range r.top(bySite) {
		report.Sites = append(report.Sites, Site{site, r.top(groupBy(exitsBySite[site.Name], exitOf))})
	}
	return report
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
	rows = slices.DeleteFunc(rows, func(row *row) bool { return r.Token != "" && row.token != r.Token })
	for _, row := range rows {
		row.advance(r.now)
	}
	return rows
}

// top summarizes the first groups in the query's order.
func (r *reporter) top(groups map[string][]*row) []Summary {
	type ranked struct {
		name string
		rank [3]int64
	}
	order := make([]ranked, 0, len(groups))
	for name, rows := range groups {
		order = append(order, ranked{name, r.rank(rows)})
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

// rank returns the sort keys of a group, most significant first.
func (r *reporter) rank(rows []*row) [3]int64 {
	var failed, recent, requests, bytes int64
	for _, row := range rows {
		for _, p := range row.points {
			failed, recent = failed+int64(p.Failed), recent+int64(p.Requests)
		}
		requests, bytes = requests+row.requests(), bytes+row.sent+row.received
	}
	switch r.Order {
	case ByRequests:
		return [3]int64{requests, bytes}
	case ByBytes:
		return [3]int64{bytes, requests}
	default:
		return [3]int64{failed, recent, requests}
	}
}

func (r *reporter) summarize(name string, rows []*row) Summary {
	s := Summary{Name: name, ProviderBytes: map[string]int64{}}
	var latencies []float32
	var causes [outcomes]int
	for _, row := range rows {
		s.add(row)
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
	slices.Sort(latencies)
	s.Median, s.P95 = percentile(latencies, 50), percentile(latencies, 95)
	return s
}

func (s *Summary) add(r *row) {
	s.Proxy = cmp.Or(s.Proxy, r.proxy)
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
