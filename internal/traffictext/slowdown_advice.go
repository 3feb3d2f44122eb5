package traffictext

import (
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// The gateway cannot always tell a site's limit from its errors. So the advice never is to stop obeying a status, and
// ends a slowdown only once its cause is gone. If that was a mistake, the site's next refusals start another.
const (
	AdviceForLimit  = "if the site has a limit, give it a lower rate in gateway.sites, and allow the crawl more time"
	AdviceForErrors = "if the crawler's log shows that the same pages always fail, leave them out"
)

// AdviceForSlowSite leaves the choice to the reader, because the gateway cannot tell a large site from a small one, nor
// either from a full line.
const AdviceForSlowSite = "if it is a large site that is just as slow without the crawl, " +
	"or if the crawl fills your line, " +
	"give its rule in gateway.sites a concurrency that it can bear, such as concurrency: 8, which restores its rate. " +
	"Otherwise allow the crawl more time"

// DescribeSlowdown returns a slowdown's pace and its cause, to follow "shop.example is slowed to".
func DescribeSlowdown(s *v1.Slowdown) string {
	return SlowedPace(s) + ", because it " + SlowdownCause(s)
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
			Capitalize(AdviceForLimit)+". "+Capitalize(AdviceForErrors))
	}
	if refusing < len(slowed) {
		lines = append(lines, "a slow site gets fewer requests until it is quick again. "+Capitalize(AdviceForSlowSite))
	}
	return lines
}

// Capitalize makes the first letter of an ASCII sentence a capital.
func Capitalize(text string) string {
	if text == "" || text[0] < 'a' || text[0] > 'z' {
		return text
	}
	return strings.ToUpper(text[:1]) + text[1:]
}
