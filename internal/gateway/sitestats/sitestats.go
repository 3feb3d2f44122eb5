// Package sitestats counts a gateway's traffic per site, exit and token, in bounded memory.
package sitestats

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
)

// The rows that a Table keeps, of about 1 KiB each. Each token has rows of its own, so that it can
// be shown only its traffic. The row that has been unused for longest makes room.
const (
	maxTokens    = 1_000
	maxSites     = 4_000
	maxExits     = 2_000
	maxSiteExits = 8_000
)

// Outcome is how an attempt ended.
type Outcome uint8

// The outcomes. All after OK are failures.
const (
	NoOutcome   Outcome = iota // only bytes are counted
	OK                         // the site responded, or the tunnel opened
	Denied                     // the site refused access
	RateLimited                // the site asked for fewer requests
	SiteError                  // the site failed, or the exit could not reach it
	ExitError                  // the exit failed
	NotSent                    // the gateway had no exit or no turn for the request
	Canceled                   // the request was sent, but ended before the site had had time to respond
	outcomes
)

// Failures returns the outcomes that have a Cause.
func Failures() (all []Outcome) {
	for o := OK + 1; o < outcomes; o++ {
		all = append(all, o)
	}
	return all
}

// Exit identifies an upstream.
type Exit struct {
	ID       string // the egress IP, or a list entry's ID; empty for a request that got no exit
	Proxy    string // namespace/name; empty for a list entry
	Provider string // empty for a list entry
}

// Sample is one attempt, or some bytes of one.
type Sample struct {
	Token, Site string
	Run         *Work // nil unless the request is that of a run
	Exit        Exit
	Outcome     Outcome
	// Error says why the attempt has failed, for the summary of a run. A Table does not keep it.
	Error string
	// IsServerError marks a RateLimited attempt whose site has failed, and has asked for nothing. A Table ignores it.
	IsServerError bool
	// Reported marks a failure of a request that has been counted as OK.
	Reported bool
	// Hidden marks the traffic of a tunnel, whose requests count as OK only because their responses cannot be seen.
	Hidden bool
	// Uncounted marks bytes that may hold any number of requests.
	Uncounted      bool
	Status         int           // of the site's response; 0 if the gateway saw none
	Latency        time.Duration // until the response began or the tunnel opened; 0 if neither happened
	Sent, Received int64
}

// key has a proxy only with an exit. Proxies can share an exit, and a proxy gets a new one with each instance.
type key struct{ token, site, exit, proxy string }

// historyStep returns the step of the row's history, or 0 if no query reads it.
func (k key) historyStep() time.Duration {
	switch {
	case k.site == "" && k.exit == "":
		return totalStep
	case k.exit == "", k.site == "" && k.proxy != "":
		return detailStep
	default:
		return 0
	}
}

// Table is safe for concurrent use.
type Table struct {
	// origin is where the times of rows count from. It precedes every Point that is recent, also a restored one.
	origin time.Time
	// added has the samples of each outcome; see Added.
	added [outcomes]atomic.Int64

	mu                              sync.Mutex
	revision                        uint64    // counts the changes; every method that makes one must increment it
	since                           time.Time // when counting began
	tokens, sites, exits, siteExits *lru.Cache[key, *row]
	proxies                         *lru.Cache[string, string] // that last had each exit; a report names only the exit
	siteLimit                       int                        // see SetMaxSites

	losses *lru.Cache[string, *recentLosses] // by token
}

// New returns an empty Table.
func New() *Table {
	return &Table{
		origin: time.Now().Add(-Steps * Step), since: time.Now(),
		tokens: lru.New[key, *row](maxTokens), sites: lru.New[key, *row](maxSites),
		exits: lru.New[key, *row](maxExits), siteExits: lru.New[key, *row](maxSiteExits),
		proxies: lru.New[string, string](maxExits), siteLimit: maxSites,
		losses: lru.New[string, *recentLosses](maxTokens),
	}
}

// Add counts s.
func (t *Table) Add(s Sample) {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.trim()
	t.revision++
	clock := time.Now()
	now := clock.Sub(t.origin)
	unix := clock.Unix()
	token := rowOf(t.tokens, key{token: s.Token})
	site := rowOf(t.sites, key{token: s.Token, site: s.Site})
	token.add(&s, now, unix)
	site.add(&s, now, unix)
	if s.Outcome != NoOutcome {
		addWork(token, site, s.Run, now)
		t.added[s.Outcome].Add(1)
	}
	if s.Exit.ID == "" {
		return
	}
	proxy := s.Exit.Proxy
	if proxy == "" {
		proxy, _ = t.proxies.Get(s.Exit.ID)
	} else if s.Outcome != NoOutcome {
		t.proxies.Add(s.Exit.ID, proxy)
	}
	rowOf(t.exits, key{token: s.Token, exit: s.Exit.ID, proxy: proxy}).add(&s, now, unix)
	rowOf(t.siteExits, key{s.Token, s.Site, s.Exit.ID, proxy}).add(&s, now, unix)
}

// Added returns how often Add has counted an outcome. Unlike the sums of a report, it suits a Prometheus counter: it
// does not fall when a row is forgotten, and does not jump when the counts of an earlier process are restored.
func (t *Table) Added(o Outcome) int64 { return t.added[o].Load() }

// HasSeenFailure reports whether the gateway itself has just counted a failed response of a site to a token, which has
// had no tunnel to it recently. A client's report of a status is then about that response.
func (t *Table) HasSeenFailure(token, site string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	r, found := t.sites.Peek(key{token: token, site: site})
	if !found || len(r.statuses) == 0 {
		return false
	}
	hasHadTunnel := time.Since(time.Unix(int64(r.hiddenAt), 0)) < Steps*Step
	return !hasHadTunnel && r.failing && time.Since(t.origin)-r.lastFailure < Step
}

// EndFailures ends the current run of failures of a site and of its tokens, because their cause has been removed.
func (t *Table) EndFailures(site string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.revision++
	for _, r := range t.sites.Values() {
		if r.site != site {
			continue
		}
		r.failing = false
		if token, found := t.tokens.Peek(key{token: r.token}); found {
			token.failing = false
		}
	}
}

func rowOf(rows *lru.Cache[key, *row], k key) *row {
	r, ok := rows.Get(k)
	if !ok {
		k.site = strings.Clone(k.site) // it may be part of a request's buffer
		r = &row{key: k, history: newSeries(k.historyStep())}
		rows.Add(k, r)
	}
	return r
}
