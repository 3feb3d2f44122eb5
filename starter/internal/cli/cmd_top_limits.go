package cli

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// shownBudgets is how many budgets get a line on a terminal, unless the output is wide.
const shownBudgets = 5

// budgetLines describes the fullest budgets first.
func budgetLines(v view, budgets []v1.Budget) (lines []string) {
	showsAll := v.wide || v.Height == 0 || len(budgets) <= shownBudgets+1
	for i, b := range traffictext.FullestFirst(budgets) {
		if i == shownBudgets && !showsAll {
			return append(lines, fmt.Sprintf("and %d more; see -o wide", len(budgets)-i))
		}
		lines = append(lines, traffictext.Budget(b, v.now))
	}
	return lines
}

func stoppingBudgets(budgets []v1.Budget) []v1.Budget {
	return slices.DeleteFunc(slices.Clone(budgets), func(b v1.Budget) bool { return !b.StopsTraffic() })
}

func budgetNotes(v view, budgets []v1.Budget) string {
	var b strings.Builder
	for _, line := range budgetLines(v, budgets) {
		b.WriteString(fitSentence(v, "Budget: "+line))
	}
	return b.String()
}

// limitNotes returns the lines that follow the totals.
func limitNotes(v view, s v1.Statistics) (text string) {
	if refusals := traffictext.Refusals(s.Total); refusals != "" {
		text = fitSentence(v, "Refused: "+refusals)
	}
	return text + rejectionNotes(v, s.Rejections) + unenforcedNotes(v, s.Sites) + budgetNotes(v, s.Budgets)
}

func rejectionNotes(v view, rejections []v1.Rejection) string {
	if len(rejections) == 0 {
		return ""
	}
	return fitSentence(v, "Turned away in the last 10m: "+traffictext.Rejections(rejections))
}

func unenforcedNotes(v view, sites []v1.SiteTraffic) string {
	var all v1.SiteTraffic
	for _, site := range sites {
		all.Unenforced = append(all.Unenforced, site.Unenforced...)
	}
	if len(all.Unenforced) == 0 {
		return ""
	}
	slices.Sort(all.Unenforced)
	all.Unenforced = slices.Compact(all.Unenforced)
	return fitSentence(v, traffictext.Unenforced(all)+" "+traffictext.InterceptAdvice)
}

// siteRuleNotes spells out the column RULES for one site.
func siteRuleNotes(v view, site v1.SiteTraffic) string {
	if site.Denied {
		return fitSentence(v, site.Name+" is denied in gateway.sites, so every request is refused.")
	}
	var b strings.Builder
	if note := traffictext.RateNote(site); note != "" {
		b.WriteString(fitSentence(v, note))
	}
	if site.ExitSelector != "" {
		b.WriteString(fitSentence(v, "Its rule in gateway.sites allows only the exits "+site.ExitSelector+"."))
	}
	for _, f := range site.Robots {
		line := f.Origin + "/robots.txt: " + traffictext.RobotsState(f, site)
		if f.Error != "" {
			line += " (" + f.Error + ")"
		}
		b.WriteString(fitSentence(v, line))
	}
	return b.String() + unenforcedNotes(v, []v1.SiteTraffic{site})
}

// limitCells returns the cells of REFUSED and RULES, as far as they are needed.
func limitCells(t v1.Traffic, rules []string) []string {
	switch {
	case len(rules) > 0:
		return []string{traffictext.Refusals(t), strings.Join(rules, ", ")}
	case len(t.Refusals) > 0:
		return []string{traffictext.Refusals(t)}
	default:
		return nil
	}
}

// withLimitColumns adds the columns of limitCells that some row has, and fills up the other rows.
func withLimitColumns(header []string, rows [][]string) (fullHeader []string, fullRows [][]string) {
	columns := len(header)
	for _, row := range rows {
		columns = max(columns, len(row))
	}
	for _, row := range rows {
		fullRows = append(fullRows, slices.Concat(row, make([]string, columns-len(row))))
	}
	return slices.Concat(header, []string{"REFUSED", "RULES"})[:columns], fullRows
}
