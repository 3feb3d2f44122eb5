package explain

import (
	"fmt"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// maxExplainedBans limits the sites that an Explanation names.
const maxExplainedBans = 3

// WithBans adds the bans of a proxy's exit to its explanation.
func (e Explanation) WithBans(bans []v1.Ban, now time.Time) Explanation {
	if len(bans) == 0 {
		return e
	}
	for _, b := range bans[:min(len(bans), maxExplainedBans)] {
		e.Now = append(e.Now, fmt.Sprintf("Its exit %s is banned for %s, so it is not used for that site for another %s.",
			Clean(b.Exit), Clean(b.Domain), Duration(b.Until.Sub(now))))
	}
	if more := len(bans) - maxExplainedBans; more > 0 {
		e.Now = append(e.Now, "It is also banned for "+Plural(more, "other site")+".")
	}
	e.Next = append(e.Next, "A ban expires unless it is reported again. To lift a site's bans now, "+
		`run "egressfleet unban SITE".`)
	return e
}
