package status

import (
	"fmt"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// The gateway cannot always tell a site's limit from its errors. So the advice never is to stop obeying a status, and
// ends a slowdown only once its cause is gone. If that was a mistake, the site's next refusals start another.
const (
	adviceForLimit  = "if the site has a limit, give it a lower rate in gateway.sites, and allow the crawl more time"
	adviceForErrors = "if the crawler's log shows that the same pages always fail, leave them out"
)

// DescribeSlowdown returns a slowdown's pace and its cause, to follow "shop.example is slowed to".
func DescribeSlowdown(s *v1.Slowdown) string {
	return traffictext.SlowedPace(s) + ", because it " + traffictext.SlowdownCause(s)
}

// SlowdownAdviceForRun is the advice for the slowed sites of a run. Between two runs there may be no fleet for
// unpause to call, and the slowdown waits in the saved state.
func SlowdownAdviceForRun(sites []string) string {
	site := "SITE"
	if len(sites) == 1 {
		site = sites[0]
	}
	return fmt.Sprintf(`a slowdown wears off as the site serves requests. %s. %s. Once the cause is gone, `+
		`"egressfleet unpause %s" in the fleet's folder ends it, but only while a run or "egressfleet up" is under way`,
		capitalize(adviceForLimit), capitalize(adviceForErrors), site)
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
		problems = append(problems, v1.FleetProblem{
			Severity: v1.SeverityWarning, Kind: v1.ProblemSiteSlowed, Site: s.Name, Since: s.Slowdown.Since,
			Summary: name + " is slowed to " + traffictext.SlowedPace(s.Slowdown),
			Cause: "The site " + traffictext.SlowdownCause(s.Slowdown) + ". " +
				"The gateway speeds up again as the site serves requests.",
			Next: fmt.Sprintf(`%s. %s. Once the cause is gone, "egressfleet unpause %s" ends the slowdown.`,
				capitalize(adviceForLimit), capitalize(adviceForErrors), name),
		})
	}
	return in.weighWaits(problems, "are slowed")
}

// isSlowed reports whether a slowdown, however brief, is what limits a site. A higher rate then changes nothing.
func isSlowed(s v1.SiteTraffic) bool {
	return s.Slowdown != nil || s.RateLimitSource == v1.RateSourceSlowdown
}
