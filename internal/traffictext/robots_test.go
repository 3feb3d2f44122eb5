package traffictext

import (
	"testing"

	"github.com/stretchr/testify/assert"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestRobotsState_SaysWhatFollowsFromARefusal(t *testing.T) {
	for want, file := range map[string]v1.RobotsFile{
		"no path is checked": {RulesUnknown: true},
		"an earlier copy is obeyed, with a Crawl-delay of 2s": {DelaySeconds: 2},
		"the earlier copy disallows every page":               {DisallowsAll: true},
	} {
		file.RefusedStatus = 403
		file.Error = "the site answered 403"
		assert.Contains(t, RobotsState(file, v1.SiteTraffic{}), want)
		assert.Contains(t, SiteRules(v1.SiteTraffic{Robots: []v1.RobotsFile{file}}), "robots.txt refused")
	}
}
