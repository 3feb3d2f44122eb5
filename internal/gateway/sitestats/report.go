package sitestats

import (
	"maps"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/lru"
)

// Query selects the traffic of a report.
type Query struct {
	Token string // if set, only this token's traffic is counted, also in Total
	Site  string // if set, Sites has only this site
	Proxy string // namespace/name; if set, only the traffic through it is counted, also in Total
	Order Order
	Limit int // of each list

	// Paused has the end of each site's pause. Unless Token or Proxy is set, such a site is listed without traffic too.
	Paused map[string]time.Time
	// Slowed has the lasting slowdowns by site.
	Slowed map[string]*v1.Slowdown
	// Grant, if set, limits the exits in a site's ExitStates to those that it may use.
	Grant *access.Grant
	// Price, if set, returns the cost by currency of the bytes of each provider, and the bytes whose price is unknown.
	Price func(providerBytes map[string]int64) (cost map[string]float64, unpriced int64)
}

// Report returns the traffic that q selects. It leaves unset what a Table does not count, such as rules and budgets.
func (t *Table) Report(q Query) v1.Statistics {
	report, toPrice := t.reportWithoutCosts(q)
	if q.Price != nil {
		// There can be thousands of rows, so this is done without the lock, for which every request waits.
		for traffic, providerBytes := range toPrice {
			traffic.Cost, traffic.UnpricedBytes = q.Price(providerBytes)
		}
	}
	return *report
}

// bytesByRow has the bytes of each provider for each row of a report.
type bytesByRow map[*v1.Traffic]map[string]int64

func (t *Table) reportWithoutCosts(q Query) (*v1.Statistics, bytesByRow) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	r := reporter{Query: q, origin: t.origin, now: now.Sub(t.origin), toPrice: bytesByRow{}}
	r.tokens = t.tokens
	r.hasForgottenSites = t.sites.Len() >= t.siteLimit
	exits := r.visible(t.exits.Values())
	siteExits := r.visible(t.siteExits.Values())
	tokens, sites := exits, siteExits // only these rows know their proxy
	if q.Proxy == "" {
		tokens = r.visible(t.tokens.Values())
		sites = r.visible(t.sites.Values())
	}
	bySite := r.selectSites(sites)
	report := &v1.Statistics{
		Since:         t.since.UTC(),
		Sites:         r.topSites(bySite, groupBy(siteExits, siteOf)),
		SiteCount:     len(bySite),
		Exits:         r.top(groupBy(exits, exitOf)),
		Tokens:        r.top(groupBy(tokens, tokenOf)),
		ProviderBytes: sumProviderBytes(tokens),
	}
	r.summarize(&report.Total, "", tokens)
	report.Total.RecentBytes = recentBytes(tokens)
	report.ForgottenRequests = report.Total.Requests
	for _, row := range sites {
		report.ForgottenRequests -= row.requests()
	}
	if q.Proxy == "" { // a lost request has no proxy
		for i, token := range report.Tokens {
			report.Tokens[i].RecentLosses = t.sumRecentLosses(token.Name, now)
		}
	}

	switch {
	case q.Proxy != "":
		report.History = historyOf(exits, detailStep, now)
	case q.Site != "":
		report.History = historyOf(bySite[q.Site], detailStep, now)
	default:
		report.History = historyOf(tokens, totalStep, now)
	}
	return report, r.toPrice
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
	origin  time.Time
	now     time.Duration
	toPrice bytesByRow

	tokens            *lru.Cache[key, *row]
	hasForgottenSites bool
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

// first returns the names of the first groups in the query's order.
func (r *reporter) first(groups map[string][]*row, areSites bool) []string {
	keys := make([]sortKey, 0, len(groups))
	for name, rows := range groups {
		k := sortKeyOfRows(name, rows, r.now)
		if areSites {
			_, k.isPaused = r.Paused[name]
			k.isSlowed = r.Slowed[name] != nil
			k.isNotable = r.shareOf(rows) >= NotableShare
		}
		keys = append(keys, k)
	}
	slices.SortFunc(keys, r.Order.compare)
	names := make([]string, min(len(keys), r.Limit))
	for i := range names {
		names[i] = keys[i].name
	}
	return names
}

// top summarizes the first exits or tokens.
func (r *reporter) top(groups map[string][]*row) []v1.Traffic {
	names := r.first(groups, false)
	list := make([]v1.Traffic, len(names))
	for i, name := range names {
		r.summarize(&list[i], name, groups[name])
	}
	return list
}

// topSites summarizes the first sites, each with its first exits.
func (r *reporter) topSites(bySite, exitsBySite map[string][]*row) []v1.SiteTraffic {
	names := r.first(bySite, true)
	sites := make([]v1.SiteTraffic, len(names))
	for i, name := range names {
		site := &sites[i]
		r.summarize(&site.Traffic, name, bySite[name])
		site.RecentBytes = recentBytes(bySite[name])
		site.Exits = r.top(groupBy(exitsBySite[name], exitOf))
		site.Share = r.shareOf(bySite[name])
		site.PausedUntil = r.Paused[name].UTC()
		site.Slowdown = r.Slowed[name]
		for _, row := range bySite[name] {
			site.Rate += row.rate(r.now)
		}
	}
	return sites
}
