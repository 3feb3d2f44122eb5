package status

import (
	"fmt"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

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
				traffictext.Capitalize(traffictext.AdviceForLimit), traffictext.Capitalize(traffictext.AdviceForErrors),
				shellquote.SiteAdvice("unpause", s.Name)),
		}
		if s.Slowdown.ResponseSeconds > 0 {
			p.Cause = "The site " + traffictext.SlowdownCause(s.Slowdown) + ". It gets fewer requests until it is quick again."
			p.Next = traffictext.Capitalize(traffictext.AdviceForSlowSite) + "."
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
