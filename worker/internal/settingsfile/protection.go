package settingsfile

import (
	"fmt"
	"strings"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

// lostProtection returns a warning if an edit removes the default rate or stops obeying robots.txt by default.
// Otherwise it returns "". Such an edit is often a mistake: a user who replaces gateway.sites with an example for one
// site also deletes the rule for "*".
func lostProtection(before, after config.Gateway) string {
	var effects, fields []string
	if hasDefaultRate(before) && !hasDefaultRate(after) {
		effects = append(effects, "has no rate limit")
		fields = append(fields, "rate")
	}
	if obeysRobotsByDefault(before) && !obeysRobotsByDefault(after) {
		effects = append(effects, "ignores robots.txt")
		fields = append(fields, "robots: obey")
	}
	if len(effects) == 0 {
		return ""
	}
	return fmt.Sprintf(`the gateway now %s, unless a site's own rule says otherwise; to change that, set %s for "*"`,
		strings.Join(effects, " and "), strings.Join(fields, " and "))
}

func hasDefaultRate(g config.Gateway) bool {
	return g.Sites.For(siterule.Any).Rate > 0 || g.SiteRate > 0
}

func obeysRobotsByDefault(g config.Gateway) bool {
	return g.Sites.For(siterule.Any).ObeysRobots
}
