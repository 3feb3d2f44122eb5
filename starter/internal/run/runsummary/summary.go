// Package runsummary says what became of one "egressfleet run": its traffic, its cost and its end.
package runsummary

import (
	"cmp"
	"maps"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/run/clientenv"
	"github.com/egressfleet/egressfleet/starter/internal/run/process"
)

// Summary is the file of "egressfleet run --summary". Scripts read it, so its fields must keep their meaning.
type Summary struct {
	StartedAt time.Time `json:"startedAt"`
	EndedAt   time.Time `json:"endedAt"`
	// CrawlBeganAt is the StartedAt of the crawl's first run. It is zero without --resume.
	CrawlBeganAt time.Time `json:"crawlBeganAt,omitzero"`
	// ExitCode is that of "egressfleet run".
	ExitCode int `json:"exitCode"`
	// CommandExitCode is nil if the command has not run.
	CommandExitCode *int `json:"commandExitCode"`
	// Error is the failure of egressfleet itself, if any.
	Error string `json:"error,omitempty"`

	// CutShortBy is TimedOut, FleetLost, ExitsDead, WentDirect, or the name of a signal that has asked the command
	// to end.
	CutShortBy string `json:"cutShortBy,omitempty"`
	// Direct has the connection that has failed the run by bypassing the proxy, if any. Error describes it.
	Direct []process.Connection `json:"direct,omitempty"`

	// Shortfall says why the crawl is not whole. It is empty if it is, or if the command has not run.
	Shortfall string `json:"shortfall,omitempty"`
	// ServedPages counts the requests for a page that a site has answered.
	ServedPages int64 `json:"servedPages"`
	// RefusedPages counts the pages that robots.txt, deny or a token's sites have taken out of the crawl.
	RefusedPages int64   `json:"refusedPages"`
	Missing      Missing `json:"missing"`

	// Served and Lost count the command's requests by their result. Unlike Total, they count no attempts.
	Served int64 `json:"served"`
	Lost   int64 `json:"lost"`
	// Unsent counts the requests that ended while they waited in the gateway, after the command was asked to end.
	Unsent int64 `json:"unsent,omitempty"`

	Total runlink.Site `json:"total"`
	// Sites has those with the most failures first, and then those with the most requests.
	Sites []Site `json:"sites"`
	// FailingHosts groups the hosts that have served no request, the largest group first.
	FailingHosts []FailingHosts `json:"failingHosts,omitempty"`
	// TLSErrors has the hosts with which the gateway could not speak TLS, those with the most lost requests first.
	TLSErrors []TLSError `json:"tlsErrors,omitempty"`
	// Exits has those with the most requests first.
	Exits []Exit `json:"exits"`
	// Rejections has the most frequent reason first.
	Rejections []Rejection `json:"rejections"`
	// Incomplete is set if a worker has died, or none was running for a while.
	Incomplete bool `json:"incomplete,omitempty"`

	Cost     Cost     `json:"cost"`
	Warnings []string `json:"warnings"`

	// These are only for the shortfall and the warnings.
	Allowance     Allowance         `json:"-"`
	NoProxy       clientenv.NoProxy `json:"-"`
	SiteWait      time.Duration     `json:"-"`
	SetUpWarnings []string          `json:"-"`
	LeftBehind    string            `json:"-"` // a program that has outlived the command

	MissingFile string `json:"-"` // as typed

	// These are only for the advice on --resume.
	IsUnfinished   bool      `json:"-"`
	CouldResume    bool      `json:"-"` // the run lacks the flag, and could have had it
	ResumableUntil time.Time `json:"-"` // zero unless the crawl has saved answers

	hosts   map[string]*host
	losses  losses
	denials map[string]runlink.Denials
	workers int // as in runlink.Traffic
}

// The values of Summary.CutShortBy for a command that the run itself has ended.
const (
	TimedOut   = "--timeout"
	FleetLost  = "the loss of the fleet"
	ExitsDead  = "dead exits"
	WentDirect = "a direct connection"
)

// Site is the traffic to one site.
type Site struct {
	Name string `json:"name"`
	runlink.Site
	// Slowdown is the slowest pace of a lasting slowdown during the run.
	Slowdown *v1.Slowdown `json:"slowdown,omitempty"`
}

// Rejection counts the requests that the gateway has turned away for one reason, without counting them for a site.
type Rejection struct {
	Reason string `json:"reason"`
	Count  int64  `json:"count"`
}

// SetTraffic fills in what the command has got, and all that follows from it and from the fields that are set already.
func (s *Summary) SetTraffic(traffic runlink.Traffic, ledger *Ledger) {
	s.Total = *runlink.NewSite()
	s.Sites = []Site{}
	for name, counted := range traffic.Sites {
		site := Site{Name: name, Site: *counted, Slowdown: traffic.Slowdowns[name]}
		// A client can report more failures than the gateway has seen requests in its tunnels.
		site.Requests = max(site.Requests, sum(site.Failures))
		s.Sites = append(s.Sites, site)
		s.Total.Add(&site.Site)
	}
	s.Total.LatestError = "" // the order of errors is known only within a site

	slices.SortFunc(s.Sites, func(a, b Site) int {
		if isOthers(a) != isOthers(b) { // it comes last, although its counts are the largest
			if isOthers(a) {
				return 1
			}
			return -1
		}
		return cmp.Or(
			cmp.Compare(sum(b.Failures), sum(a.Failures)),
			cmp.Compare(b.Requests, a.Requests),
			cmp.Compare(sum(b.Refusals), sum(a.Refusals)),
			cmp.Compare(a.Name, b.Name),
		)
	})

	s.Incomplete = ledger.gaps > 0
	s.Shortfall = s.shortfall(ledger)
	s.ServedPages = ledger.servedPages
	s.RefusedPages = ledger.refused.count()
	s.Missing = s.missingOf(&ledger.missing)
	s.Served = ledger.served
	s.Lost = ledger.lost
	s.Unsent = ledger.unsent

	s.hosts = ledger.hosts
	s.losses = ledger.losses()
	s.denials = traffic.Denials
	s.workers = traffic.Workers
	s.FailingHosts = s.failingHosts()
	s.TLSErrors = s.tlsErrors()
	s.Exits = exitsOf(traffic)

	s.Rejections = []Rejection{}
	for _, reason := range mostFrequentFirst(traffic.Rejections) {
		s.Rejections = append(s.Rejections, Rejection{Reason: reason, Count: traffic.Rejections[reason]})
	}
	s.Warnings = s.warnings()
}

// WithEarlierWarnings returns a copy of s for its file, which also has the warnings that were printed before Text.
func (s *Summary) WithEarlierWarnings(printed []string) *Summary {
	whole := *s
	whole.Warnings = []string{}
	for _, warning := range printed {
		if !slices.Contains(s.Warnings, warning) {
			whole.Warnings = append(whole.Warnings, warning)
		}
	}
	whole.Warnings = append(whole.Warnings, s.Warnings...)
	return &whole
}

func isOthers(site Site) bool { return site.Name == runlink.Others }

func sum[K comparable](counts map[K]int64) (total int64) {
	for _, n := range counts {
		total += n
	}
	return total
}

func mostFrequentFirst[K cmp.Ordered](counts map[K]int64) []K {
	return slices.SortedFunc(maps.Keys(counts), func(a, b K) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
}
