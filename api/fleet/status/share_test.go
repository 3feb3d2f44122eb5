package status_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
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
	paused := func(share float64) func(*status.Input) {
		return func(in *status.Input) {
			for i := range 50 {
				site := addSite(in, v1.Traffic{Name: fmt.Sprint(i, ".example")})
				site.Share = share
				site.PausedUntil = now.Add(time.Minute)
			}
			in.Statistics.SiteCount = 120
		}
	}
	banned := func(share float64, host string) func(*status.Input) {
		return func(in *status.Input) {
			addSite(in, v1.Traffic{Name: "a.example"}).Share = share
			in.Statistics.SiteCount = 1000
			ban(in, host, in.Proxies...)
		}
	}
	const named = `^warning SiteFailing: 9 of 9`
	run(t, map[string]scenario{
		"main work":          {withShare(0.1), []string{`^critical SiteFailing`}},
		"unknown":            {withShare(0), []string{`^critical SiteFailing`}},
		"notable":            {withShare(0.03), []string{`^warning SiteFailing`}},
		"one of many":        {withShare(0.029), nil},
		"all are listed":     {sites(12, 12), []string{named, named, named, `^warning SiteFailing: 9 more`}},
		"some are unknown":   {sites(12, 13), []string{named, named, named, `^warning SiteFailing: At least 9 more`}},
		"many are paused":    {paused(0.008), []string{`^warning SitePaused: At least 50 sites are paused`}},
		"few are paused":     {paused(0.001), nil},
		"main site bans":     {banned(0.5, "www.a.example"), []string{`^critical ExitsBanned`}},
		"small site bans":    {banned(0.01, "a.example"), nil},
		"unlisted site bans": {banned(0.5, "b.example"), nil},
		"many small sites add up": {
			func(in *status.Input) {
				sites(20, 20)(in)
				in.Statistics.Tokens = []v1.Traffic{failing("ann", "siteError", 180, 180)}
			},
			[]string{`^critical CrawlFailing`, named, named, named, `^warning SiteFailing: 17 more`},
		},
		"too many sites": {
			func(in *status.Input) { in.Statistics.SitesOverflowedAt = now },
			[]string{`^warning TooManySites: .*Raise gateway.maxSites`},
		},
	})
}

func TestOf_LeavesASiteToThePeerThatCrawlsIt(t *testing.T) {
	t.Parallel()
	paused := func(omitsPeers bool, requests int64) func(*status.Input) {
		return func(in *status.Input) {
			in.OmitsPeers = omitsPeers
			addSite(in, v1.Traffic{Name: "a.example", Requests: requests}).PausedUntil = now.Add(time.Minute)
		}
	}
	bannedElsewhere := func(statistics *v1.Statistics) func(*status.Input) {
		return func(in *status.Input) {
			in.OmitsPeers = true
			in.Statistics = statistics
			ban(in, "a.example", in.Proxies...)
		}
	}
	run(t, map[string]scenario{
		"a peer's pause":          {paused(true, 0), nil},
		"its own pause":           {paused(true, 1), []string{`^critical SitePaused`}},
		"a pause without peers":   {paused(false, 0), []string{`^critical SitePaused`}},
		"a peer's ban":            {bannedElsewhere(&v1.Statistics{}), nil},
		"a ban without a gateway": {bannedElsewhere(nil), nil},
	})
}
