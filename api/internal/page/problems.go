package page

import (
	"regexp"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// unfoldedProblems leaves room on the first screen for the traffic and the Pools.
const unfoldedProblems = 4

// problemsPanel is the top of the overview.
type problemsPanel struct {
	Checked       bool // false hides the list, because an empty one would say that all is well
	Unchecked     string
	Count         int
	Verdict       Badge // shown if Count is 0
	First, Folded []problemRow
	Health        []Choice // see headline
}

type problemRow struct {
	Severity    Badge
	Summary     string
	Cause, Next []textPart
	Since       Moment
	Subject     link        // zero if the subject has no page
	Unpause     unpauseForm // zero unless the viewer may lift this pause
}

type link struct{ Label, URL string }

// textPart is a piece of a sentence.
type textPart struct {
	Text      string
	IsCommand bool
}

func isEndedByUnpause(p v1.FleetProblem, sites []v1.SiteTraffic) bool {
	if p.Kind != v1.ProblemSiteSlowed {
		return p.Kind == v1.ProblemSitePaused
	}
	return !slices.ContainsFunc(sites, func(s v1.SiteTraffic) bool { return s.Name == p.Site && isSlowToAnswer(s) })
}

func problemsOf(in FleetInput) problemsPanel {
	panel := problemsPanel{Checked: in.ProblemsChecked, Unchecked: in.Unchecked, Count: len(in.Problems)}
	for i, p := range in.Problems {
		row := problemRow{
			Severity: Badge{string(p.Severity), Warn}, Summary: p.Summary, Since: momentOf(in.Now, p.Since),
			Cause: textParts(p.Cause), Next: textParts(p.Next), Subject: subjectOf(p),
		}
		if p.Severity == v1.SeverityCritical {
			row.Severity.Tone = Bad
		}
		if isEndedByUnpause(p, in.Traffic.Sites) {
			row.Unpause = unpauseFormOf(in.Viewer, p.Site, "/")
		}
		if i < unfoldedProblems {
			panel.First = append(panel.First, row)
		} else {
			panel.Folded = append(panel.Folded, row)
		}
	}
	panel.Verdict = verdictOf(in)
	panel.Health = headline(in.All)
	return panel
}

// verdictOf says how a fleet without problems is doing.
func verdictOf(in FleetInput) Badge {
	starting := startingText(in)
	switch {
	case slices.ContainsFunc(in.Runs, v1.Run.FallsShort):
		return Badge{"A crawl is not whole so far.", Warn}
	case starting != "":
		return Badge{starting, Wait}
	case slices.ContainsFunc(in.Runs, v1.Run.IsAwaitingFirstPage):
		return Badge{"No problem so far. A run is waiting for its first page.", Wait}
	case in.Unchecked != "":
		return Badge{"All is well, as far as it is checked.", Good}
	default:
		return Badge{"All is well.", Good}
	}
}

// startingText says what has no ready proxy yet, or is empty.
//
// The problem PoolStarting says so too, but only once the Pool's status asks for members. The Pools and the proxies
// come from two listings, so for some seconds the page can show either without the other.
func startingText(in FleetInput) string {
	members := price.GroupMembers(in.All)
	for _, p := range in.Pools.Items {
		wantsMembers := p.Spec.Size() > 0 && !p.Asleep() && p.Status.Phase != v1.PoolDeleting
		if wantsMembers && countReady(members.Of(p)) == 0 {
			return "Pool " + p.Metadata.Name + " is starting, and has no ready member yet."
		}
	}

	if countReady(in.All) > 0 {
		return ""
	}
	i := slices.IndexFunc(in.All, isStarting)
	switch {
	case i < 0:
		return ""
	case in.All[i].Metadata.Pool == "":
		return "Proxy " + in.All[i].Metadata.Name + " is starting, and no proxy is ready yet."
	default:
		return "Pool " + in.All[i].Metadata.Pool + " is starting, and has no ready member yet."
	}
}

func isStarting(p v1.Proxy) bool {
	isBooting := p.Status.Serving() && p.Status.AwaitingProbe
	return isBooting || p.Status.Phase == v1.PhasePending || p.Status.Phase == v1.PhaseProvisioning
}

// headline counts the proxies that can be used, and then the others. A proxy that is held or draining still passes its
// probes, so health alone would overstate the first number.
func headline(all []v1.Proxy) []Choice {
	if len(all) == 0 {
		return nil
	}
	// The counts cover the whole fleet, so their links drop the current filter.
	const table = "#table-title"
	ready := Choice{Label: "ready", Tone: Off, URL: "/" + table}
	failing := Choice{Label: unhealthy, Tone: Bad, URL: urlWith(nil, "health", "false") + table}
	others := Choice{Label: "out of use", Tone: Off, URL: "/" + table}
	for _, p := range all {
		_, isReady := v1.EndpointOf(p)
		switch {
		case isReady:
			ready.Count++
			ready.Tone = Good
		case HealthOf(p) == "false":
			failing.Count++
		default:
			others.Count++
		}
	}
	counts := []Choice{ready}
	for _, c := range []Choice{failing, others} {
		if c.Count > 0 {
			counts = append(counts, c)
		}
	}
	return counts
}

// subjectOf links to the most specific subject.
func subjectOf(p v1.FleetProblem) link {
	if namespace, name, ok := strings.Cut(p.Proxy, "/"); ok {
		return link{"View proxy", Path(namespace, name)}
	}
	if p.Site != "" {
		return link{"View site", siteURL(p.Site)}
	}
	if namespace, name, ok := strings.Cut(p.Pool, "/"); ok {
		return link{"View Pool", PoolPath(namespace, name)}
	}
	return link{}
}

// quotedCommand matches only our own commands, because a cause also quotes names and errors.
var quotedCommand = regexp.MustCompile(`"egressfleet[ -][^"]+"`)

// textParts splits text at its commands, which lose their quotes.
func textParts(text string) (parts []textPart) {
	start := 0
	for _, at := range quotedCommand.FindAllStringIndex(text, -1) {
		parts = append(parts, textPart{text[start:at[0]], false}, textPart{text[at[0]+1 : at[1]-1], true})
		start = at[1]
	}
	if start < len(text) {
		parts = append(parts, textPart{text[start:], false})
	}
	return parts
}
