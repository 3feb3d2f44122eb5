package page

import (
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// limitsPanel shows the budgets and sums up the site rules. It is not shown if all of it is empty.
type limitsPanel struct {
	Summary       string
	Refusals      string
	RefusalBadges countBadges
	Rejections    string
	Budgets       []budgetCard
}

type budgetCard struct {
	Subject, Share, Use, Cost string
	Meter                     Progress
	Resets                    Moment
}

func limitsPanelOf(now time.Time, s v1.Statistics) limitsPanel {
	panel := limitsPanel{
		Summary:       traffictext.Limits(s.Limits, len(s.Unenforced) > 0),
		Refusals:      traffictext.Refusals(s.Total),
		RefusalBadges: refusalBadges(s.Total),
		Rejections:    traffictext.Rejections(s.Rejections),
	}
	for _, b := range traffictext.FullestFirst(s.Budgets) {
		panel.Budgets = append(panel.Budgets, budgetCardOf(now, b))
	}
	return panel
}

// stoppingBudgets is the panel of a site's page, which has only the budgets that may explain its refusals.
func stoppingBudgets(now time.Time, budgets []v1.Budget) (panel limitsPanel) {
	for _, b := range budgets {
		if b.StopsTraffic() {
			panel.Budgets = append(panel.Budgets, budgetCardOf(now, b))
		}
	}
	return panel
}

func budgetCardOf(now time.Time, b v1.Budget) budgetCard {
	meter := progressOf(traffictext.BudgetPercent(b), 100, Good)
	switch {
	case b.StopsTraffic():
		meter = progressOf(100, 100, Bad)
	case b.State == v1.BudgetWarning:
		meter.Tone = Warn
	}
	return budgetCard{
		Subject: traffictext.BudgetSubject(b), Share: traffictext.BudgetShare(b), Use: traffictext.BudgetUse(b),
		Cost: traffictext.BudgetCost(b), Meter: meter, Resets: momentOf(now, b.ResetsAt),
	}
}

// siteRules is what a site's rule and its robots.txt say, on the site's page.
type siteRules struct {
	Denied       bool
	ExitSelector string
	Rate         string
	Robots       []robotsRow
	Unenforced   []textPart
}

type robotsRow struct {
	Origin, State, Error string
	Tone                 Tone
	Fetched              Moment
}

func siteRulesOf(now time.Time, site v1.SiteTraffic) siteRules {
	if site.Denied {
		return siteRules{Denied: true}
	}
	rules := siteRules{ExitSelector: site.ExitSelector, Rate: traffictext.RateNote(site)}
	if warning := traffictext.Unenforced(site); warning != "" {
		rules.Unenforced = textParts(warning + " " + traffictext.InterceptAdvice)
	}
	for _, f := range site.Robots {
		row := robotsRow{
			Origin: f.Origin, State: traffictext.RobotsState(f, site), Error: f.Error, Tone: Good,
			Fetched: momentOf(now, f.FetchedAt),
		}
		switch {
		case f.DisallowsAll:
			row.Tone = Bad
		case f.Error != "", traffictext.RobotsLapses(site):
			row.Tone = Warn
		}
		rules.Robots = append(rules.Robots, row)
	}
	return rules
}
