package settingsfile

import (
	"fmt"
	"strings"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

// lostProtection says which protection every site had before an edit and lacks after it, or returns "". That loss is
// easy to miss: whoever pastes a list of rules for one site over their own also removes the rule for "*".
func lostProtection(before, after config.Gateway) string {
	var effects, fields []string
	if limitsEverySite(before) && !limitsEverySite(after) {
		effects = append(effects, "has no rate limit")
		fields = append(fields, "rate")
	}
	if obeysEverySite(before) && !obeysEverySite(after) {
		effects = append(effects, "ignores robots.txt")
		fields = append(fields, "robots: obey")
	}
	if len(effects) == 0 {
		return ""
	}
	return fmt.Sprintf(`the gateway now %s, unless a site's own rule says otherwise; to change that, set %s for "*"`,
		strings.Join(effects, " and "), strings.Join(fields, " and "))
}

func limitsEverySite(g config.Gateway) bool {
	return g.Sites.For(siterule.Any).Rate > 0 || g.SiteRate > 0
}

func obeysEverySite(g config.Gateway) bool {
	return g.Sites.For(siterule.Any).ObeysRobots
}
