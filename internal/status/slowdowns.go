package status

import (
	"fmt"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// The gateway cannot always tell a site's limit from its errors. So the advice never is to stop obeying a status, and
// ends a slowdown only once its cause is gone. If that was a mistake, the site's next refusals start another.
const (
	adviceForLimit  = "if the site has a limit, give it a lower rate in gateway.sites, and allow the crawl more time"
	adviceForErrors = "if the crawler's log shows that the same pages always fail, leave them out"
)

// adviceForSlowSite leaves the choice to the reader, because the gateway cannot tell a large site from a small one, nor
// either from a full line.
const adviceForSlowSite = "if it is a large site that is just as slow without the crawl, " +
	"or if the crawl fills your line, " +
	"give its rule in gateway.sites a concurrency that it can bear, such as concurrency: 8, which restores its rate. " +
	"Otherwise allow the crawl more time"

// DescribeSlowdown returns a slowdown's pace and its cause, to follow "shop.example is slowed to".
func DescribeSlowdown(s *v1.Slowdown) string {
	return traffictext.SlowedPace(s) + ", because it " + traffictext.SlowdownCause(s)
}

// SlowdownAdviceForRun returns a line of advice for each cause among the slowdowns of a run, which are by site.
func SlowdownAdviceForRun(slowed map[string]*v1.Slowdown) (lines []string) {
	refusing := 0
	for _, s := range slowed {
		if s.ResponseSeconds == 0 {
			refusing++
		}
	}
	if refusing > 0 {
		lines = append(lines, "a slowdown wears off as the site serves requests. "+
			capitalize(adviceForLimit)+". "+capitalize(adviceForErrors))
	}
	if refusing < len(slowed) {
		lines = append(lines, "a slow site gets fewer requests until it is quick again. "+capitalize(adviceForSlowSite))
	}
	return lines
}

// slowdownProblems leaves out a site without recent requests. It keeps one that is also paused or failing, since a
// slowed site is paused every so often, and a problem that came and went would never last until notify.after.
func (in Input) slowdownProblems() []v1.FleetProblem {
	if in.Statistics == nil {
		return nil
	}
	var problems []v1.FleetProblem
	for _, s := range in.Statistics.Sites {
		requests, _ := traffictext.Recent(s.Traffic)
		if s.Slowdown == nil || s.Denied || requests == 0 {
			continue
		}
		name := explain.Clean(s.Name)
		p := v1.FleetProblem{
			Severity: v1.SeverityWarning, Kind: v1.ProblemSiteSlowed, Site: s.Name, Since: s.Slowdown.Since,
			Summary: name + " is slowed to " + traffictext.SlowedPace(s.Slowdown),
			Cause: "The site " + traffictext.SlowdownCause(s.Slowdown) + ". " +
				"The gateway speeds up again as the site serves requests.",
			Next: fmt.Sprintf(`%s. %s. Once the cause is gone, %s ends the slowdown.`,
				capitalize(adviceForLimit), capitalize(adviceForErrors), shellquote.SiteAdvice("unpause", s.Name)),
		}
		if s.Slowdown.ResponseSeconds > 0 {
			p.Cause = "The site " + traffictext.SlowdownCause(s.Slowdown) + ". It gets fewer requests until it is quick again."
			p.Next = capitalize(adviceForSlowSite) + "."
		}
		problems = append(problems, p)
	}
	return in.weighWaits(problems, "are slowed")
}

// isSlowToAnswer reports whether a site's response time, however briefly, is what limits it.
func isSlowToAnswer(s v1.SiteTraffic) bool {
	if s.Slowdown != nil {
		return s.Slowdown.ResponseSeconds > 0
	}
	return s.RateLimitSource == v1.RateSourceResponseTime
}

// isSlowed reports whether a slowdown, however brief, is what limits a site. A higher rate then changes nothing.
func isSlowed(s v1.SiteTraffic) bool {
	return s.Slowdown != nil || s.RateLimitSource == v1.RateSourceSlowdown
}
