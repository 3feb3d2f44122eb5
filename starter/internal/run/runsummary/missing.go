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
	// ByFleet is the sum of the Causes that are the fleet's.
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
	DoubtTunnels Doubt = "tunnels"
	DoubtRetries Doubt = "retries"
	DoubtBound   Doubt = "bound"
	DoubtWorker  Doubt = "workerDied"
)

func (d Doubt) describe() string {
	return map[Doubt]string{
		DoubtTunnels: "tunnels have hidden URLs and statuses",
		DoubtRetries: "the retries of some lost requests cannot be recognised, so each try counts as a page",
		DoubtBound:   "more pages are missing than a run can list",
		DoubtWorker:  "the worker was down",
	}[d]
}

func (s *Summary) missingOf(pages *list) Missing {
	m := Missing{Pages: pages.count(), Causes: map[runlink.Miss]int64{}, Sites: []MissingAtSite{}, Incomplete: []Doubt{}}
	bySite := map[string]map[runlink.Miss]int64{}
	var hasHiddenURL, hasUnpaired bool
	for _, page := range pages.entries {
		kind := page.kind.Value()
		site := cmp.Or(page.host.site, runlink.Others)
		hasNoRoom := bySite[site] == nil && len(bySite) >= maxMissingSites
		if hasNoRoom || page.host.name == runlink.Others {
			site = runlink.Others
		}
		if bySite[site] == nil {
			bySite[site] = map[runlink.Miss]int64{}
		}
		bySite[site][kind.Miss]++
		m.Causes[kind.Miss]++
		if kind.Miss.IsByFleet() {
			m.ByFleet++
		}
		hasHiddenURL = hasHiddenURL || page.url == ""
		hasUnpaired = hasUnpaired || kind.isUnique
	}

	for name, causes := range bySite {
		m.Sites = append(m.Sites, MissingAtSite{Name: name, Pages: sum(causes), Causes: causes})
	}
	slices.SortFunc(m.Sites, func(a, b MissingAtSite) int {
		return cmp.Or(cmp.Compare(b.Pages, a.Pages), cmp.Compare(a.Name, b.Name))
	})

	for _, row := range []struct {
		doubt Doubt
		holds bool
	}{
		{DoubtTunnels, s.Total.Hidden || hasHiddenURL},
		{DoubtRetries, hasUnpaired},
		{DoubtBound, pages.unlisted > 0},
		{DoubtWorker, s.Incomplete},
	} {
		if row.holds {
			m.Incomplete = append(m.Incomplete, row.doubt)
		}
	}
	return m
}

// pagesText says what has become of the command's pages.
func (s *Summary) pagesText() string {
	m := s.Missing
	var b strings.Builder
	fmt.Fprintf(&b, "  Pages: %d served, %d missing", s.ServedPages, m.Pages)
	if s.RefusedPages > 0 {
		fmt.Fprintf(&b, ", %d refused by a rule", s.RefusedPages)
	}
	b.WriteString("\n")

	if m.Pages > 0 {
		b.WriteString("  Missing" + s.whereIsTheList() + ":\n")
		shown := m.Sites[:min(len(m.Sites), maxShownSites)]
		for _, site := range shown {
			fmt.Fprintf(&b, "    %s: %s\n", terminal.Clean(site.Name), DescribeMisses(site.Causes))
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
		fmt.Fprintf(&b, "  The list of missing pages is not exact: %s\n", strings.Join(doubts, ", and "))
	}
	return b.String()
}

func (s *Summary) whereIsTheList() string {
	if s.MissingFile == "" {
		return ""
	}
	return ", and listed in " + terminal.Clean(s.MissingFile)
}

// DescribeMisses returns a text such as "no exit×7, server error×1".
func DescribeMisses(causes map[runlink.Miss]int64) string {
	var parts []string
	for _, cause := range mostFrequentFirst(causes) {
		parts = append(parts, fmt.Sprintf("%s×%d", describeCause(string(cause)), causes[cause]))
	}
	return strings.Join(parts, ", ")
}
