package gateway

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// family is a domain with a chain of subdomains, and a sibling at each level.
var family = []string{site, "a." + site, "b." + site, "x.a." + site, "y.a." + site}

// siteLog is what a site has seen.
type siteLog struct {
	mu      sync.Mutex
	entries []logEntry
}

type logEntry struct {
	host     string
	from, to time.Time
}

// serve returns an exit to a site that takes some time for each response.
func (s *siteLog) serve(latency time.Duration) behaviour {
	return httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
		host, _, _ := strings.Cut(req.Host, ":")
		s.mu.Lock()
		s.entries = append(s.entries, logEntry{host: host, from: time.Now(), to: time.Now().Add(latency)})
		s.mu.Unlock()
		<-time.After(latency)
		serveSite(u, c, req)
	})
}

// of returns the entries of some hosts, in the order of their arrival.
func (s *siteLog) of(hosts ...string) []logEntry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.entries), func(e logEntry) bool { return !slices.Contains(hosts, e.host) })
}

func requireRate(t *testing.T, entries []logEntry, rate float64, context string) {
	t.Helper()
	for i := 1; i < len(entries); i++ {
		gap := entries[i].from.Sub(entries[i-1].from)
		require.GreaterOrEqual(t, gap, time.Duration(float64(time.Second)/rate), context)
	}
}

func mostAtOnce(entries []logEntry) (most int) {
	for i, e := range entries {
		atOnce := 0
		for _, earlier := range entries[:i+1] {
			if earlier.to.After(e.from) {
				atOnce++
			}
		}
		most = max(most, atOnce)
	}
	return most
}

// crawlHosts keeps four requests for each host under way or waiting at each gateway, in all protocols. It returns the
// log of that time.
func crawlHosts(gateways []*lab, hosts []string, latency, length time.Duration) *siteLog {
	log := new(siteLog)
	end := time.Now().Add(length)
	var workers sync.WaitGroup
	for _, l := range gateways {
		l.setFleet(l.upstream("logging", log.serve(latency)))
		for _, host := range hosts {
			for _, p := range []protocol{protocolHTTP, protocolConnect, protocolSOCKS, protocolHTTP} {
				workers.Go(func() {
					for time.Now().Before(end) {
						l.request(p, host, "")
					}
				})
			}
		}
	}
	workers.Wait()
	log.entries = slices.DeleteFunc(log.entries, func(e logEntry) bool { return !e.from.Before(end) })
	return log
}

// bySiteRate stands for gateway.siteRate among the matches of ruleLimits.
const bySiteRate = "siteRate"

// ruleLimits has the rates or the concurrencies that rules set, by match.
type ruleLimits map[string]int

// pathTo returns the matches that cover a host of the family or a match, the most general first.
func pathTo(name string) []string {
	path := []string{bySiteRate, "*"}
	for _, match := range family {
		if name == match || strings.HasSuffix(name, "."+match) {
			path = append(path, match)
		}
	}
	return path
}

// inForce returns the limit of the most specific match that has one, or 0.
func (limits ruleLimits) inForce(name string) (limit int) {
	for _, match := range pathTo(name) {
		if own, isSet := limits[match]; isSet {
			limit = own
		}
	}
	return limit
}

// hostsUnder returns the hosts that the manual counts toward the limit of a match: those that it covers, unless a more
// specific rule has a higher one.
func (limits ruleLimits) hostsUnder(match string) (hosts []string) {
	raises := func(other string) bool { return limits[other] > limits[match] }
	for _, host := range family {
		path := pathTo(host)
		if i := slices.Index(path, match); i >= 0 && !slices.ContainsFunc(path[i:], raises) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

type ruleSet struct{ rates, concurrencies ruleLimits }

func randomRules(random *rand.Rand, without string) ruleSet {
	rules := ruleSet{rates: ruleLimits{}, concurrencies: ruleLimits{}}
	for _, match := range slices.Concat([]string{bySiteRate, "*"}, family) {
		if match != without && random.IntN(2) == 0 {
			rules.rates[match] = 2 + random.IntN(7)
		}
		if match != without && match != bySiteRate && random.IntN(3) == 0 {
			rules.concurrencies[match] = 2 + random.IntN(5)
		}
	}
	return rules
}

// tightened adds a rule with a rate, a concurrency or both, which are no higher than those that it would inherit.
func (r ruleSet) tightened(random *rand.Rand, match string) ruleSet {
	next := ruleSet{rates: maps.Clone(r.rates), concurrencies: maps.Clone(r.concurrencies)}
	both := []ruleLimits{next.rates, next.concurrencies}
	choices := [][]ruleLimits{both[:1], both[1:], both}
	for _, limits := range choices[random.IntN(len(choices))] {
		inherited := limits.inForce(match)
		if inherited == 0 {
			inherited = 8
		}
		limits[match] = 1 + random.IntN(inherited)
	}
	return next
}

func (r ruleSet) apply(l *lab) {
	var rules []string
	for _, match := range slices.Concat([]string{"*"}, family) {
		rule := fmt.Sprintf("match: %q", match)
		if rate, isSet := r.rates[match]; isSet {
			rule += fmt.Sprint(", rate: ", rate)
		}
		if concurrency, isSet := r.concurrencies[match]; isSet {
			rule += fmt.Sprint(", concurrency: ", concurrency)
		}
		rules = append(rules, "{"+rule+"}")
	}
	l.opts.Limits = DefaultLimits()
	l.opts.Limits.SiteRate = float64(r.rates[bySiteRate])
	l.editSites("[" + strings.Join(rules, ", ") + "]")
}

// requireKept checks a log against every limit. Each gateway has a concurrency of its own.
func (r ruleSet) requireKept(t *testing.T, log *siteLog, gateways int) {
	t.Helper()
	for match, rate := range r.rates {
		requireRate(t, log.of(r.rates.hostsUnder(match)...), float64(rate), fmt.Sprintf("rate of %s in %v", match, r))
	}
	for match, concurrency := range r.concurrencies {
		atOnce := mostAtOnce(log.of(r.concurrencies.hostsUnder(match)...))
		require.LessOrEqual(t, atOnce, concurrency*gateways, "concurrency of %s in %v", match, r)
	}
}

func TestSubdomains_AStricterRuleNeverRaisesTheTraffic(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs many seeded scenarios")
	}
	t.Parallel()
	const latency, length = 700 * time.Millisecond, 10 * time.Second
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				random := rand.New(rand.NewPCG(seed, 0))
				matches := slices.Concat([]string{"*"}, family)
				added := matches[random.IntN(len(matches))]
				loose := randomRules(random, added)
				strict := loose.tightened(random, added)

				gateways := []*lab{l}
				if hasPeer := seed%4 == 3; hasPeer {
					gateways = append(gateways, l.startWithPeer())
				} else {
					l.start()
				}
				var logs []*siteLog
				for _, rules := range []ruleSet{loose, strict} {
					for _, g := range gateways {
						rules.apply(g)
					}
					logs = append(logs, crawlHosts(gateways, family, latency, length))
					advance(5 * time.Second)
				}

				before, after := logs[0], logs[1]
				loose.requireKept(t, before, len(gateways))
				loose.requireKept(t, after, len(gateways))
				strict.requireKept(t, after, len(gateways))
				require.NotEmpty(t, after.entries)
				if len(gateways) == 1 { // peers lose a varying part of the rate between their windows
					// The end of the crawl cuts each host's last round of requests at another point.
					require.LessOrEqual(t, len(after.entries), len(before.entries)+len(family), "%v, then %v", loose, strict)
				}
			})
		})
	}
}
