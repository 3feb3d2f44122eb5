package gateway

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/internal/gateway/budget"
)

// restriction is a limit that the operator sets during a crawl.
type restriction struct {
	name    string
	apply   func()
	forbids func(*arrival) bool
}

func (m *crawlModel) restrictions(rules string) []restriction {
	withField := func(host, field string) func() {
		return func() { m.editSites(strings.Replace(rules, "match: "+host, "match: "+host+", "+field, 1)) }
	}
	spend := func(b budget.Budget) func() {
		return func() {
			m.spend(b)
			advance(maintenanceInterval)
		}
	}
	limitToken := func() {
		m.rewriteTokens(crawlTokens("one: scopes: [gateway], sites: [" + pacedSite + "]")...)
		advance(2 * maintenanceInterval)
	}
	return []restriction{
		{"deny", withField(bulkSite, "deny: true"), func(a *arrival) bool { return a.host == bulkSite }},
		{"deny paced", withField(pacedSite, "deny: true"), func(a *arrival) bool { return a.host == pacedSite }},
		{
			"exits", withField(bulkSite, "exits: region-b"),
			func(a *arrival) bool { return a.host == bulkSite && a.exit != "b" },
		},
		{"sites", limitToken, func(a *arrival) bool { return a.token == "one" && a.host != pacedSite }},
		{"token", spend(tokenBudget("two")), func(a *arrival) bool { return a.token == "two" }},
		{"provider", spend(providerBudget("local")), func(*arrival) bool { return true }},
	}
}

// TestModel_RulesAmongAllFeatures sets each restriction during the random steps of TestModel_AllFeaturesTogether.
// Nothing that it forbids may start or go on at a site, and the gateway must end up holding nothing.
func TestModel_RulesAmongAllFeatures(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs many seeded scenarios")
	}
	t.Parallel()
	for seed := range max(*modelSeeds/3, 1) { // each is slow
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				m := newCrawlModel(l, seed)
				for _, u := range m.fleet {
					u.Spec.Placement.Region = u.Metadata.Name
				}
				l.setFleet(m.fleet...)
				rules := fmt.Sprintf(crawlRules, seed%2 == 0)
				for _, r := range m.restrictions(rules) {
					m.step()
					m.crawlSlowly()
					advance(time.Second)
					r.apply()
					since := time.Now()
					m.crawlSlowly()
					advance(5 * time.Second)
					forbidden := m.sites.arrivals(func(a *arrival) bool {
						return r.forbids(a) && (a.end.IsZero() || a.end.After(since))
					})
					assert.Empty(t, forbidden, r.name)

					l.opts.Budgets = nil
					l.editSites(rules)
					m.rewriteTokens(crawlTokens("one: scopes: [gateway]")...)
					advance(2 * maintenanceInterval)
					m.checkHeld()
					m.checkTurns()
					m.checkBans()
				}
				m.clients.Wait()
				advance(2 * l.opts.Limits.IdleTimeout)
				assert.Zero(t, l.connections())
				assert.Zero(t, l.underWay())
			})
		})
	}
}

// crawlSlowly starts slow requests in every way, some of which have to wait for a turn.
func (m *crawlModel) crawlSlowly() {
	for _, way := range []string{"plain", "tunnel", "socks", "http1", "http2"} {
		m.run(m.randomJob(bulkSite, way), "/4s", "/4s")
		m.run(m.randomJob(pacedSite, way), "/1500ms")
	}
}
