package page

import (
	"cmp"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

const (
	// The size of a step in the viewBox of the template "steps".
	stepWidth, stepHeight = 5, 24
	// namedExits is how many of a site's failing exits its row names.
	namedExits = 1
	// namedStatuses is how many of the most frequent statuses a row names.
	namedStatuses = 3
	// badPercent is the share of failures from which a row is red.
	badPercent = 10
)

// trafficRow is the traffic of a site, an exit or a token.
type trafficRow struct {
	Name, Proxy, ProxyPath string
	Address                string // of a list entry
	Requests               string
	Failed                 Badge // the recent share; empty without recent requests
	IsRefused              bool  // a rule has recently refused a request
	Cause                  string
	Since                  Moment
	Latency, P95           string
	Bytes, Sent, Received  string
	Cost                   string
	IsPriced               bool   // Cost has an amount
	Statuses, Refusals     string // as text
	StatusBadges           countBadges
	RefusalBadges          countBadges
	State                  exitState // set for the exits of a site
	// Steps and FailedSteps are the SVG paths of the recent requests and failures, on one scale.
	Steps, FailedSteps string

	// The rest is set for sites.
	Details      string // the URL of its page
	FailingExits []failingExit
	MoreExits    string
	Rate         string
	Rules        []string
	IsUnenforced bool   // the first of Rules says so
	Paused       Moment // the time left
	AfterErrors  bool   // the site has not asked for that pause
	SlowedPace   string // empty without a lasting slowdown
	SlowedCause  string
	IsSlow       bool // to answer, which has caused the slowdown
	Unpause      unpauseForm
}

type failingExit struct{ Name, Share string }

func trafficRowOf(now time.Time, t v1.Traffic) trafficRow {
	row := trafficRow{
		Name: t.Name, Proxy: t.Proxy, Address: t.Address, Requests: requestCount(t), IsRefused: len(t.LastRefusals) > 0,
		Failed: Badge{Text: traffictext.FailureShare(t, now), Tone: failureTone(now, t)},
		Cause:  traffictext.Cause(t.Cause), Since: momentOf(now, t.FailingSince),
		Latency: traffictext.Latency(t.MedianSeconds), P95: traffictext.Latency(t.P95Seconds),
		Bytes: traffictext.Bytes(float64(t.SentBytes + t.ReceivedBytes)), Cost: traffictext.Cost(t),
		Sent: traffictext.Bytes(float64(t.SentBytes)), Received: traffictext.Bytes(float64(t.ReceivedBytes)),
	}
	row.Statuses = traffictext.Statuses(t, namedStatuses)
	row.Refusals = traffictext.Refusals(t)
	row.StatusBadges = statusBadges(t, namedStatuses)
	row.RefusalBadges = refusalBadges(t)
	row.IsPriced = len(t.Cost) > 0
	if len(t.RecentRequests) > 0 {
		peak := slices.Max(t.RecentRequests)
		row.Steps = barsPath(t.RecentRequests, peak, stepWidth, stepHeight)
		row.FailedSteps = barsPath(t.RecentFailures, peak, stepWidth, stepHeight)
	}
	return row
}

// requestCount marks a count that may lack the requests in some tunnels.
func requestCount(t v1.Traffic) string {
	if t.UncountedAt.IsZero() {
		return humanize.Comma(t.Requests)
	}
	return "≥" + humanize.Comma(t.Requests)
}

func failureTone(now time.Time, t v1.Traffic) Tone {
	switch requests, failures := traffictext.Recent(t); {
	case failures == 0 && traffictext.HidesFailures(t, now):
		return Off
	case failures == 0:
		return Good
	case failures*100 < requests*badPercent:
		return Warn
	default:
		return Bad
	}
}

// failingExits names the exits through which a site fails most, and counts the others. They are a fact of their own:
// the site's main cause may be one that involves no exit, such as requests that were never sent.
func failingExits(now time.Time, site v1.SiteTraffic, limit int) (named []failingExit, more string) {
	failing := traffictext.FailingExits(site.Exits)
	for _, exit := range failing[:min(len(failing), namedExits)] {
		named = append(named, failingExit{cmp.Or(exit.Address, exit.Name), traffictext.FailureShare(exit, now)})
	}
	_, failures := traffictext.Recent(site.Traffic)
	others, mayBeCut := len(failing)-len(named), failures > 0 && len(site.Exits) == limit
	switch {
	case mayBeCut && others > 0:
		more = "Failures at " + explain.Plural(others, "other exit") + " or more"
	case mayBeCut:
		more = "Other exits may have failures"
	case others > 0:
		more = "Failures at " + explain.Plural(others, "other exit")
	}
	return named, more
}
