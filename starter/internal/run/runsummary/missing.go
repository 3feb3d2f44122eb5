package runsummary

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// maxMissingSites bounds Missing.Sites, like the other lists of a summary.
const maxMissingSites = 10_000

// Missing counts the pages that the command has asked for and never got. It has no URL, because alerts quote it.
type Missing struct {
	Pages int64 `json:"pages"`
	// ByFleet is the part of Pages that the fleet has cost.
	ByFleet int64                  `json:"byFleet"`
	Causes  map[runlink.Miss]int64 `json:"causes"`
	// Sites has those with the most missing pages first.
	Sites []MissingAtSite `json:"sites"`
	// Incomplete says why the counts and the list may be wrong. It is empty if they are exact.
	Incomplete []Doubt `json:"incomplete"`
}

// MissingAtSite counts the missing pages of one site.
type MissingAtSite struct {
	Name   string                 `json:"name"`
	Pages  int64                  `json:"pages"`
	Causes map[runlink.Miss]int64 `json:"causes"`
}

// Doubt is a reason why the list of missing pages may be wrong.
type Doubt string

// The doubts.
const (
	DoubtTunnels   Doubt = "tunnels"
	DoubtRetries   Doubt = "retries"
	DoubtBound     Doubt = "bound"
	DoubtWorker    Doubt = "workerDied"
	DoubtOldWorker Doubt = "oldWorker"
)

func (d Doubt) describe() string {
	return map[Doubt]string{
		DoubtTunnels:   "tunnels have hidden URLs and statuses",
		DoubtRetries:   "after a lost upload or tunnel, a later one to the same place was taken for its retry",
		DoubtBound:     "the crawl has more pages than a run keeps track of",
		DoubtWorker:    "the worker has died",
		DoubtOldWorker: "the fleet was running an earlier release",
	}[d]
}

// SetMissing follows SetTraffic.
func (s *Summary) SetMissing(p *Pages) {
	m := Missing{Causes: map[runlink.Miss]int64{}, Sites: []MissingAtSite{}, Incomplete: []Doubt{}}
	bySite := map[string]map[runlink.Miss]int64{}
	hasHiddenURL := false
	for _, page := range p.listed() {
		kind := page.kind.Value()
		site := kind.site
		if bySite[site] == nil && len(bySite) >= maxMissingSites {
			site = runlink.Others
		}
		if bySite[site] == nil {
			bySite[site] = map[runlink.Miss]int64{}
		}
		bySite[site][kind.cause]++
		m.Causes[kind.cause]++
		m.Pages++
		if kind.cause.IsByFleet() {
			m.ByFleet++
		}
		hasHiddenURL = hasHiddenURL || page.url == ""
	}

	for name, causes := range bySite {
		m.Sites = append(m.Sites, MissingAtSite{Name: name, Pages: sum(causes), Causes: causes})
	}
	slices.SortFunc(m.Sites, func(a, b MissingAtSite) int {
		return cmp.Or(cmp.Compare(b.Pages, a.Pages), cmp.Compare(a.Name, b.Name))
	})

	hasOnlyUnusedTunnels := slices.ContainsFunc(s.Sites, func(site Site) bool { return isDistrusted(site.Site) })
	for _, row := range []struct {
		doubt Doubt
		holds bool
	}{
		{DoubtTunnels, s.Total.Hidden || hasHiddenURL || hasOnlyUnusedTunnels},
		{DoubtRetries, p.hasAssumedRetry && !s.Total.Hidden},
		{DoubtBound, p.beyondBound > 0 || (p.hasForgottenAnswers && m.Pages > 0)},
		{DoubtWorker, s.Incomplete},
		{DoubtOldWorker, p.hasOldWorker},
	} {
		if row.holds {
			m.Incomplete = append(m.Incomplete, row.doubt)
		}
	}
	s.Missing = m
	s.hasUnlistedFleetLoss = p.beyondBoundByFleet > 0
}

// IsPartial reports whether a page is missing because of the fleet.
func (s *Summary) IsPartial() bool { return s.Missing.ByFleet > 0 || s.hasUnlistedFleetLoss }

// describePartial returns the concern of a summary that IsPartial.
func (s *Summary) describePartial() string {
	m := s.Missing
	if m.ByFleet == 0 {
		return "the fleet has lost pages beyond those that a run keeps track of"
	}
	causes := map[runlink.Miss]int64{}
	for cause, n := range m.Causes {
		if cause.IsByFleet() {
			causes[cause] = n
		}
	}
	return fmt.Sprintf("the fleet has cost the crawl %s (%s)", m.count(m.ByFleet), describeMisses(causes))
}

func (m Missing) count(pages int64) string {
	count := explain.Plural(int(pages), "page")
	if len(m.Incomplete) > 0 {
		return "at least " + count
	}
	return count
}

// missingText returns "" if it is certain that no page is missing.
func (s *Summary) missingText() string {
	m := s.Missing
	var b strings.Builder
	if m.Pages > 0 {
		fmt.Fprintf(&b, "  Missing: %s, %s because of the fleet; %s\n",
			m.count(m.Pages), countOrNone(m.ByFleet), s.whereIsTheList())
		shown := m.Sites[:min(len(m.Sites), maxShownSites)]
		for _, site := range shown {
			fmt.Fprintf(&b, "    %s: %s\n", terminal.Clean(site.Name), describeMisses(site.Causes))
		}
		if left := len(m.Sites) - len(shown); left > 0 {
			fmt.Fprintf(&b, "    and at %s\n", explain.Plural(left, "more site"))
		}
	}

	var doubts []string
	for _, doubt := range m.Incomplete {
		doubts = append(doubts, doubt.describe())
	}
	if len(doubts) > 0 {
		fmt.Fprintf(&b, "  The list of missing pages is incomplete: %s\n", strings.Join(doubts, ", and "))
	}
	return b.String()
}

func countOrNone(n int64) string {
	if n == 0 {
		return "none"
	}
	return fmt.Sprint(n)
}

func (s *Summary) whereIsTheList() string {
	if s.MissingFile == "" {
		return "with --missing FILE, a run lists them"
	}
	return "the list is in " + terminal.Clean(s.MissingFile)
}

// describeMisses returns a text such as "no exit×7, server error×1".
func describeMisses(causes map[runlink.Miss]int64) string {
	var parts []string
	for _, cause := range mostFrequentFirst(causes) {
		parts = append(parts, fmt.Sprintf("%s×%d", describeMiss(cause), causes[cause]))
	}
	return strings.Join(parts, ", ")
}

func describeMiss(cause runlink.Miss) string {
	return cmp.Or(map[runlink.Miss]string{
		runlink.MissedWithoutExit:   "no exit",
		runlink.MissedByCut:         "cut by the fleet",
		runlink.MissedByServerError: "server error",
		runlink.MissedByRateLimit:   "rate limited",
		runlink.MissedWithoutRobots: "robots.txt unreadable",
		runlink.MissedUnanswered:    "no response",
		runlink.MissedBrokenOff:     "broken off by the site",
		runlink.MissedGivenUp:       "given up by the crawler",
		runlink.MissedUnsent:        "not sent",
	}[cause], terminal.Clean(string(cause)))
}
