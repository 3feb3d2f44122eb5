package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

const (
	// shownStatuses is how many statuses a row has, unless the output is wide.
	shownStatuses = 2

	// widthForProxy is the width of a screen on which a long STATE is cut off rather than pushing out PROXY.
	widthForProxy = 100

	requestsColumn = 1
	proxyColumn    = 5 // in a table of exits
)

// report renders the output of top. The totals and pauses come first, because a watch cuts off the end.
func (o topOptions) report(v view, s v1.Statistics) string {
	rows := o.rows(v, s)
	if o.site != "" && len(s.Sites) > 0 {
		return budgetNotes(v, stoppingBudgets(s.Budgets)) + o.siteReport(v, s.Sites[0], rows)
	}
	if len(rows) == 0 {
		return fitSentence(v, o.emptyText(v, s)) + limitNotes(v, s)
	}
	notes := totalLines(v, s) + limitNotes(v, s) + pauseNotes(v, s.Sites)
	return notes + "\n" + o.table(v, rows) + o.limitNote(v, s, len(rows))
}

func (o topOptions) siteReport(v view, site v1.SiteTraffic, exitRows [][]string) string {
	text := o.fitTable(v, siteHeader(v), [][]string{o.siteRow(v, site)})
	if len(site.Statuses) > shownStatuses && !v.wide {
		text += fitSentence(v, "All statuses: "+traffictext.Statuses(site.Traffic, len(site.Statuses)))
	}
	text += siteRuleNotes(v, site) + pauseNotes(v, []v1.SiteTraffic{site}) + "\n"
	if len(exitRows) == 0 {
		return text + fitSentence(v, "no request to this site has got an exit")
	}
	text += o.table(v, exitRows)
	if more := len(siteExits(v, site, o.limit)) - len(exitRows); more > 0 {
		return text + fitSentence(v, fmt.Sprintf("and %d more; see --limit and --sort", more))
	}
	if len(site.Exits) == o.limit {
		return text + fitSentence(v, "there may be more; see --limit and --sort")
	}
	return text
}

// fitSentence returns untrusted text as a line, or as several if the screen is too narrow for it.
func fitSentence(v view, text string) string {
	if v.Width == 0 {
		return oneLine(text) + "\n"
	}
	var b strings.Builder
	for line := range strings.Lines(v.Paragraph("", text, v.Width-1)) {
		b.WriteString(v.Cut(strings.TrimSuffix(line, "\n")) + "\n") // one word may be longer than the screen
	}
	return b.String()
}

func pausedSites(sites []v1.SiteTraffic) []v1.SiteTraffic {
	return slices.DeleteFunc(slices.Clone(sites), func(s v1.SiteTraffic) bool { return s.PausedUntil.IsZero() })
}

func pauseNotes(v view, sites []v1.SiteTraffic) string {
	switch paused := pausedSites(sites); len(paused) {
	case 0:
		return ""
	case 1:
		return fitSentence(v, pauseFact(v, paused[0])) + fitSentence(v, unpauseHint(paused[0]))
	default:
		cause := ", at their own request"
		if slices.ContainsFunc(paused, func(s v1.SiteTraffic) bool { return s.PausedAfterErrors }) {
			cause = ", after server errors or at their own request"
		}
		return fitSentence(v, fmt.Sprintf("%d of these sites are paused%s.", len(paused), cause)) +
			fitSentence(v, `To lift a pause, run "egressfleet unpause SITE".`)
	}
}

func pauseFact(v view, site v1.SiteTraffic) string {
	cause := "at its own request"
	if site.PausedAfterErrors {
		cause = "because it has answered with server errors"
	}
	return fmt.Sprintf("%s is paused for another %s, %s.", site.Name, age(site.PausedUntil, v.now), cause)
}

func unpauseHint(site v1.SiteTraffic) string {
	return "To lift the pause, run " + shellquote.SiteAdvice("unpause", site.Name) + "."
}

func (o topOptions) emptyText(v view, s v1.Statistics) string {
	text := "no traffic"
	switch {
	case o.site != "":
		text += " to " + o.site
	case o.by == byExit:
		text += " through an exit"
	}
	if s.Token != "" {
		text += " of token " + oneLine(s.Token)
	}
	if s.ForgottenRequests > 0 {
		return text + " is known; older rows have made room for others"
	}
	return text + " since counting began " + age(v.now, s.Since) + " ago"
}

// totalLines gives the share of failures a line of its own if the screen is too narrow for one.
func totalLines(v view, s v1.Statistics) string {
	t, whose := s.Total, "Total"
	if s.Token != "" {
		whose = "Token " + oneLine(s.Token)
	}
	text := fmt.Sprintf("%s in %s: requests %s%d, bytes %s",
		whose, age(v.now, s.Since), traffictext.AtLeast(t), t.Requests, bothWays(t))
	if cost := traffictext.Cost(t); cost != "" {
		text += ", cost " + oneLine(cost)
	}
	failed := traffictext.Failed(t, v.now)
	if failed == "" {
		return fitSentence(v, text)
	}
	failed += " in the last 10m"
	if both := text + "; " + failed; v.Cut(both) == both {
		return both + "\n"
	}
	return fitSentence(v, text+";") + fitSentence(v, failed)
}

func (o topOptions) limitNote(v view, s v1.Statistics, shown int) string {
	switch {
	case o.by == bySite && s.SiteCount > shown && s.ForgottenRequests > 0:
		return fitSentence(v, fmt.Sprintf("and at least %d more; see --limit and --sort", s.SiteCount-shown))
	case o.by == bySite && s.SiteCount > shown:
		return fitSentence(v, fmt.Sprintf("and %d more; see --limit and --sort", s.SiteCount-shown))
	case o.by != bySite && shown == o.limit:
		return fitSentence(v, "there may be more; see --limit and --sort")
	default:
		return ""
	}
}

// table renders the result of rows.
func (o topOptions) table(v view, rows [][]string) string {
	switch {
	case o.site != "":
		return o.fitTable(v, append(trafficHeader(v, "EXIT", "PROXY"), "STATE"), rows)
	case o.by == bySite:
		return o.fitTable(v, siteHeader(v), rows)
	case o.by == byExit:
		return o.fitTable(v, trafficHeader(v, "EXIT", "PROXY"), rows)
	default:
		return o.fitTable(v, trafficHeader(v, "TOKEN"), rows)
	}
}

// fitTable gives up the columns that say least about what is wrong, as far as the screen requires.
func (o topOptions) fitTable(v view, header []string, rows [][]string) string {
	optional := []string{"RECEIVED", "SENT", "P95", "LATENCY", "SINCE", "BYTES", "COST", "THROUGH"}
	if slices.Contains(header, "STATE") {
		optional = append(optional, "STATUSES", "CAUSE")
	}
	header, rows = withLimitColumns(header, rows)
	if slices.Contains(header, "REFUSED") {
		optional = append(optional, "STATUSES")
	}
	if v.Width < widthForProxy {
		optional = append(optional, "PROXY")
	}
	if o.order == "bytes" {
		optional = slices.DeleteFunc(optional, func(name string) bool { return name == "BYTES" })
		optional = append(optional, "STATUSES")
	}
	return v.TableWithOptional("", append([][]string{header}, rows...), optional)
}

func (o topOptions) rows(v view, s v1.Statistics) (rows [][]string) {
	switch {
	case o.site != "":
		for _, site := range s.Sites { // at most one
			for _, exit := range siteExits(v, site, o.limit) {
				rows = append(rows, exit.row(v))
			}
		}
		if !o.allExits {
			rows = rows[:min(len(rows), o.limit)]
		}
	case o.by == bySite:
		for _, site := range s.Sites {
			rows = append(rows, o.siteRow(v, site))
		}
	case o.by == byExit:
		for _, exit := range s.Exits {
			rows = append(rows, trafficRow(v, exit, cmp.Or(exit.Proxy, exit.Address)))
		}
	default:
		for _, token := range s.Tokens {
			rows = append(rows, append(trafficRow(v, token), limitCells(token, nil)...))
		}
	}
	return rows
}

// rowKey identifies a row between two polls. Several proxies of a site may have one address.
func (o topOptions) rowKey(row []string) string {
	if o.site != "" {
		return row[0] + " " + row[proxyColumn]
	}
	return row[0]
}

func siteHeader(v view) []string { return append(trafficHeader(v, "SITE", "THROUGH"), "RATE") }

func (o topOptions) siteRow(v view, site v1.SiteTraffic) []string {
	var through string
	failing := traffictext.FailingExits(site.Exits)
	if len(failing) > 0 {
		through = failing[0].Name
	}
	if len(failing) > 1 {
		through += " +" + strconv.Itoa(len(failing)-1)
	}
	if _, failures := traffictext.Recent(site.Traffic); failures > 0 && len(site.Exits) == o.limit {
		through += "…" // the limit may have cut off more
	}
	rate := traffictext.Rate(site, v.now)
	if !site.PausedUntil.IsZero() {
		rate = "paused " + age(site.PausedUntil, v.now)
	}
	row := append(trafficRow(v, site.Traffic, through), rate)
	return append(row, limitCells(site.Traffic, traffictext.SiteRules(site))...)
}

// trafficHeader names the cells of trafficRow. New columns go at the end, because scripts count them.
func trafficHeader(v view, name string, extra ...string) []string {
	header := slices.Concat([]string{name, "REQUESTS", "FAILED", "CAUSE", "SINCE"}, extra,
		[]string{"LATENCY", "BYTES", "COST"})
	if v.wide {
		header = append(header, "P95", "SENT", "RECEIVED")
	}
	return append(header, "STATUSES")
}

// trafficRow returns cells that the table still has to make safe for a terminal.
func trafficRow(v view, t v1.Traffic, extra ...string) []string {
	row := slices.Concat([]string{
		t.Name, strconv.FormatInt(t.Requests, 10), traffictext.FailureShare(t, v.now),
		traffictext.Cause(t.Cause), age(v.now, t.FailingSince),
	}, extra, []string{traffictext.Latency(t.MedianSeconds), bothWays(t), traffictext.Cost(t)})
	if !v.wide {
		return append(row, traffictext.Statuses(t, shownStatuses))
	}
	return append(row, traffictext.Latency(t.P95Seconds), traffictext.Bytes(float64(t.SentBytes)),
		traffictext.Bytes(float64(t.ReceivedBytes)), traffictext.Statuses(t, len(t.Statuses)))
}

func bothWays(t v1.Traffic) string { return traffictext.Bytes(float64(t.SentBytes + t.ReceivedBytes)) }
