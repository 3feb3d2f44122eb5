package page

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// Providers is the provider checks panel.
type Providers struct {
	ProvidersNote string // a warning, if any
	ProvidersSoon string // shown until the first check has run
	CheckedAt     Moment
	Checks        []Check
}

// Check is the result for one target, or a placeholder for a provider without results.
type Check struct {
	Provider, Type, Target string
	State                  Badge
	Says                   string
}

// NewProviders builds the provider checks panel.
func NewProviders(now time.Time, list v1.ProviderList) Providers {
	p := Providers{CheckedAt: momentOf(now, list.Checks.CheckedAt), ProvidersNote: list.Checks.Error}
	if list.Configuration.State != v1.ConfigurationLoaded {
		p.ProvidersNote = strings.TrimSpace("The providers file could not be loaded: " + list.Configuration.Error)
	}
	if first := list.Checks.FirstAt; !first.IsZero() {
		p.ProvidersSoon = firstCheckText(now, first)
	}
	for _, provider := range list.Items {
		p.Checks = append(p.Checks, checksOf(provider)...)
	}
	return p
}

func checksOf(p v1.Provider) (all []Check) {
	switch {
	case p.Check == nil:
		return []Check{{p.Name, p.Type, "", Badge{"not checked yet", Off}, ""}}
	case !p.Check.Supported:
		return []Check{{p.Name, p.Type, "", Badge{"no check available", Off}, ""}}
	}
	for _, t := range p.Check.Targets {
		c := Check{p.Name, p.Type, t.Target, Badge{t.Reason, Bad}, t.Message}
		if t.Ready {
			c.State.Tone = Good
		}
		for _, name := range slices.Sorted(maps.Keys(t.Details)) {
			c.Says = strings.TrimSpace(c.Says + " " + name + "=" + t.Details[name])
		}
		all = append(all, c)
	}
	if p.Check.Unlisted > 0 {
		more := "and " + humanize.Comma(int64(p.Check.Unlisted)) + " more"
		all = append(all, Check{p.Name, p.Type, more, Badge{"not listed", Off}, ""})
	}
	return all
}

func firstCheckText(now, at time.Time) string {
	if at.After(now) {
		return "The first check runs " + momentOf(now, at).Text + "."
	}
	return "The first check is running."
}

// Orphans is the orphan collection panel.
type Orphans struct {
	OrphansNote  string // a warning, if any
	OrphansAt    Moment
	OrphansNext  Moment
	OrphansState Badge
	Collected    []v1.Collected
	Unowned      []v1.UnownedInstances
}

// maxRunTime is how long after its start an unfinished run counts as timed out.
const maxRunTime = 30 * time.Minute

const refusedHelp = "Too many instances look orphaned, so orphans remain at the providers noted below. " +
	"Review them with “egressfleet gc plan”. If they are orphans, delete them with “egressfleet gc run --force”. " +
	"If not, run “egressfleet gc pause” and check that the worker uses the right Temporal namespace."

// NewOrphans builds the orphan collection panel.
func NewOrphans(now time.Time, c v1.Collection) Orphans {
	o := Orphans{
		OrphansAt: momentOf(now, timing.Latest(c.EndedAt, c.FailedAt)), OrphansNext: momentOf(now, c.NextAt),
		OrphansState: orphansState(now, c), Collected: c.Providers, Unowned: c.Unowned,
	}
	if c.Paused {
		o.OrphansNext = Moment{}
	}
	switch {
	case c.Refused:
		o.OrphansNote = refusedHelp
	case !c.FailedAt.IsZero():
		o.OrphansNote = "Error: " + c.Failure
	}
	return o
}

func orphansState(now time.Time, c v1.Collection) Badge {
	switch {
	case c.Paused:
		return Badge{"paused", Warn}
	case c.Refused:
		return Badge{"last run refused", Bad}
	case !c.FailedAt.IsZero():
		return Badge{"last run failed", Bad}
	case c.EndedAt.IsZero():
		return firstState(now, c)
	case !c.BeganAt.After(c.EndedAt):
		return Badge{"succeeded", Good}
	case now.Sub(c.BeganAt) < maxRunTime:
		return Badge{"running", Wait}
	default:
		return Badge{"last run timed out", Bad}
	}
}

// firstState returns the badge for a schedule with no finished run.
func firstState(now time.Time, c v1.Collection) Badge {
	switch {
	case c.BeganAt.IsZero() && c.NextAt.After(now):
		return Badge{"first run pending", Off}
	case !c.BeganAt.IsZero() && now.Sub(c.BeganAt) < maxRunTime:
		return Badge{"first run in progress", Wait}
	default:
		return Badge{"no successful run yet", Bad}
	}
}
