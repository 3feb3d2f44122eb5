package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/traffictext"
)

// report renders the output of top. The totals come first, because a watch cuts off the end.
func (o topOptions) report(v view, s v1.Statistics) string {
	rows := o.rows(v, s)
	if o.site != "" && len(s.Sites) > 0 {
		text := topTable(v, bySite, [][]string{o.siteRow(v, s.Sites[0])})
		if len(rows) == 0 {
			return text + "\n" + v.Cut("no request to this site has got an exit") + "\n"
		}
		return text + "\n" + topTable(v, byExit, rows) + o.limitNote(v, s, len(rows))
	}
	if len(rows) == 0 {
		return v.Cut(o.emptyText(v, s)) + "\n"
	}
	return v.Cut(totalLine(v, s)) + "\n\n" + topTable(v, o.by, rows) + o.limitNote(v, s, len(rows))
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

func totalLine(v view, s v1.Statistics) string {
	t, whose := s.Total, "Total"
	if s.Token != "" {
		whose = "Token " + oneLine(s.Token)
	}
	text := fmt.Sprintf("%s in %s: requests %d, bytes %s", whose, age(v.now, s.Since), t.Requests, bothWays(t))
	if cost := traffictext.Cost(t); cost != "" {
		text += ", cost " + oneLine(cost)
	}
	if share := traffictext.FailureShare(t); share != "" {
		text += "; " + share + " failed in the last 10m"
	}
	return text
}

func (o topOptions) limitNote(v view, s v1.Statistics, shown int) string {
	switch {
	case o.by == bySite && s.SiteCount > shown:
		return v.Cut(fmt.Sprintf("and %d more; see --limit and --sort", s.SiteCount-shown)) + "\n"
	case o.by != bySite && shown == o.limit:
		return v.Cut("there may be more; see --limit and --sort") + "\n"
	default:
		return ""
	}
}

func topTable(v view, by string, rows [][]string) string {
	header := []string{strings.ToUpper(by), "REQUESTS", "FAILED", "CAUSE", "SINCE"}
	switch by {
	case bySite:
		header = append(header, "THROUGH")
	case byExit:
		header = append(header, "PROXY")
	}
	header = append(header, "LATENCY", "BYTES", "COST")
	if v.wide {
		header = append(header, "P95", "SENT", "RECEIVED")
	}
	return v.Table("", append([][]string{header}, rows...))
}

func (o topOptions) rows(v view, s v1.Statistics) (rows [][]string) {
	exits := s.Exits
	if o.site != "" {
		exits = nil
		for _, site := range s.Sites { // at most one
			exits = site.Exits
		}
	}
	switch o.by {
	case bySite:
		for _, site := range s.Sites {
			rows = append(rows, o.siteRow(v, site))
		}
	case byExit:
		for _, exit := range exits {
			rows = append(rows, trafficRow(v, exit, exit.Proxy))
		}
	default:
		for _, token := range s.Tokens {
			rows = append(rows, trafficRow(v, token))
		}
	}
	return rows
}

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
	return trafficRow(v, site.Traffic, through)
}

// trafficRow returns the cells under topTable's header. Table makes them safe for a terminal.
func trafficRow(v view, t v1.Traffic, extra ...string) []string {
	row := slices.Concat([]string{
		t.Name, strconv.FormatInt(t.Requests, 10), traffictext.FailureShare(t), traffictext.Cause(t.Cause),
		age(v.now, t.FailingSince),
	}, extra, []string{traffictext.Latency(t.MedianSeconds), bothWays(t), traffictext.Cost(t)})
	if v.wide {
		row = append(row, traffictext.Latency(t.P95Seconds),
			traffictext.Bytes(float64(t.SentBytes)), traffictext.Bytes(float64(t.ReceivedBytes)))
	}
	return row
}

func bothWays(t v1.Traffic) string { return traffictext.Bytes(float64(t.SentBytes + t.ReceivedBytes)) }
