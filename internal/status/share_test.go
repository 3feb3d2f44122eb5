package status_test

import (
	"fmt"
	"testing"

	"github.com/egressfleet/egressfleet/internal/status"
)

func TestOf_WeighsASiteByItsShareOfTheCrawl(t *testing.T) {
	t.Parallel()
	withShare := func(share float64) func(*status.Input) {
		return func(in *status.Input) { addSite(in, failing("a.example", "siteError", 9, 9)).Share = share }
	}
	sites := func(listed, all int) func(*status.Input) {
		return func(in *status.Input) {
			for i := range listed {
				addSite(in, failing(fmt.Sprint(i, ".example"), "siteError", 9, 9)).Share = 0.05
			}
			in.Statistics.SiteCount = all
		}
	}
	const named = `^warning SiteFailing: 9 of 9`
	run(t, map[string]scenario{
		"main work":        {withShare(0.1), []string{`^critical SiteFailing`}},
		"unknown":          {withShare(0), []string{`^critical SiteFailing`}},
		"notable":          {withShare(0.03), []string{`^warning SiteFailing`}},
		"one of many":      {withShare(0.029), nil},
		"all are listed":   {sites(12, 12), []string{named, named, named, `^warning SiteFailing: 9 more`}},
		"some are unknown": {sites(12, 13), []string{named, named, named, `^warning SiteFailing: At least 9 more`}},
		"too many sites": {
			func(in *status.Input) { in.Statistics.SitesOverflowedAt = now },
			[]string{`^warning TooManySites: .*Raise gateway.maxSites`},
		},
	})
}
