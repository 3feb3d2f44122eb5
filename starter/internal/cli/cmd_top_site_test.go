package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

func sampleTraffic(name string, requests, failures int64, statuses map[string]int64) v1.Traffic {
	t := v1.Traffic{
		Name: name, Requests: requests, Statuses: statuses, RecentRequests: []int64{requests},
		RecentFailures: []int64{failures}, MedianSeconds: 0.25, ReceivedBytes: requests * 1e6,
		Cost: map[string]float64{"USD": float64(requests) / 1e4},
	}
	if failures > 0 {
		t.Cause = "rateLimited"
		t.FailingSince = noon.Add(-time.Minute)
	}
	return t
}

// pausedShop returns a paused site that has an exit in each kind of state.
func pausedShop() v1.Statistics {
	site := v1.SiteTraffic{
		Traffic:     sampleTraffic("shop.example", 1200, 12, map[string]int64{"200": 1185, "429": 12, "404": 3}),
		PausedUntil: noon.Add(9 * time.Minute),
		Exits: []v1.Traffic{
			sampleTraffic("203.0.113.7", 900, 12, map[string]int64{"200": 888, "429": 12}),
			sampleTraffic("203.0.113.6", 200, 0, map[string]int64{"200": 200}),
			sampleTraffic("203.0.113.8", 100, 0, map[string]int64{"200": 97, "404": 3}),
		},
		ExitStates: []v1.ExitState{
			{Name: "203.0.113.7", Proxy: "default/shop-7"},
			{
				Name: "203.0.113.8", Proxy: "default/shop-8", Reason: "banned", Message: "the site refuses it",
				Until: noon.Add(50 * time.Minute),
			},
			{Name: "203.0.113.9", Proxy: "default/shop-9"},
			{Proxy: "default/shop-10", Reason: "starting", Message: "no address\x1b[2J"},
		},
	}
	return v1.Statistics{Since: noon.Add(-time.Hour), Total: site.Traffic, Sites: []v1.SiteTraffic{site}, SiteCount: 1}
}

func TestTop_ShowsPauseRateAndStatusesOnEveryScreen(t *testing.T) {
	t.Parallel()
	s := pausedShop()
	s.Sites = append(s.Sites, v1.SiteTraffic{
		Traffic: sampleTraffic("api.example", 70, 0, map[string]int64{"401": 70}), Rate: 1.9, RateLimit: 2,
	})
	api := apiFlag(t, answerWith(s))
	for width, columns := range map[int]string{
		0:   "SITE REQUESTS FAILED CAUSE SINCE THROUGH LATENCY BYTES COST STATUSES RATE",
		120: "SITE REQUESTS FAILED CAUSE THROUGH BYTES COST STATUSES RATE",
		80:  "SITE REQUESTS FAILED CAUSE STATUSES RATE",
	} {
		out, errOut, code := runOnScreen(t.Context(), terminal.Screen{Width: width}, "top"+api)
		require.Zero(t, code, errOut)
		words := oneLine(out)
		require.Contains(t, words, columns)
		require.Contains(t, words, "shop.example is paused for another 9m")
		require.Contains(t, words, "egressfleet unpause shop.example")
		require.Regexp(t, `200×1185 429×12 .* paused 9m\n.* 401×70 +1.9/s of 2/s\n`, out)
		if width > 0 {
			requireFits(t, width, out)
		}
	}
}

func TestTop_DoesNotTakeServerErrorsForASitesRequest(t *testing.T) {
	t.Parallel()
	s := pausedShop()
	s.Sites[0].PausedAfterErrors = true
	out, _, _ := runLine(t, nil, "top"+apiFlag(t, answerWith(s)))
	require.Contains(t, out, "is paused for another 9m, because it has answered with server errors.")
}

func TestTop_CountsSeveralPauses(t *testing.T) {
	t.Parallel()
	s := pausedShop()
	s.Sites = append(s.Sites, v1.SiteTraffic{Traffic: v1.Traffic{Name: "a.example"}, PausedUntil: noon.Add(time.Hour)})
	out, _, _ := runLine(t, nil, "top"+apiFlag(t, answerWith(s)))
	require.Regexp(t, `(?s)2 of these sites are paused.*egressfleet unpause SITE".\n.* paused 9m\n.* paused 1h\n`, out)
}

func TestTop_ListsEveryExitOfSiteWithItsState(t *testing.T) {
	t.Parallel()
	api := apiFlag(t, answerWith(pausedShop()))
	out, errOut, code := runOnScreen(t.Context(), terminal.Screen{Width: 80}, "top shop.example"+api)
	require.Zero(t, code, errOut)
	require.Equal(t, `SITE          REQUESTS  FAILED  CAUSE         STATUSES                 RATE
shop.example  1200      1%      rate limited  200×1185 429×12 +1 more  paused 9m
All statuses: 200×1185 429×12 404×3
shop.example is paused for another 9m, at its own request.
To lift the pause, run "egressfleet unpause shop.example".

EXIT             REQUESTS  FAILED  STATE
203.0.113.8      100       0%      banned, 50m left: the site refuses it
default/shop-10  0         -       starting: no address�[2J
203.0.113.7      900       1%      in use
203.0.113.9      0         -       in use
203.0.113.6      200       0%      gone
`, out)

	long := pausedShop()
	long.Sites[0].ExitStates[1].Message = strings.Repeat("why ", 50)
	out, _, _ = runOnScreen(t.Context(), terminal.Screen{Width: 120}, "top shop.example"+apiFlag(t, answerWith(long)))
	require.Regexp(t, `default/shop-8 +banned, 50m left: why`, out)
	requireFits(t, 120, out)

	out, _, _ = runLine(t, nil, "top shop.example --limit 3"+api)
	require.Regexp(t, `\ndefault/shop-10 +- .*\n203.0.113.7 .*\nand 2 more`, out, "its traffic may be beyond the limit")
}

func TestTop_ListsMoreExitsThanAResponseHasTrafficFor(t *testing.T) {
	t.Parallel()
	s := pausedShop()
	for i := range 600 {
		s.Sites[0].ExitStates = append(s.Sites[0].ExitStates, v1.ExitState{Name: fmt.Sprint("static-", i)})
	}
	out, _, _ := runLine(t, nil, "top shop.example"+apiFlag(t, answerWith(s)))
	require.Equal(t, 600, strings.Count(out, "static-"))
}

func TestTop_ShowsExitsOfSiteWithoutTraffic(t *testing.T) {
	t.Parallel()
	s := pausedShop()
	s.Sites = []v1.SiteTraffic{{Traffic: v1.Traffic{Name: "shop.example"}, ExitStates: s.Sites[0].ExitStates}}
	out, errOut, code := runLine(t, nil, "top shop.example"+apiFlag(t, answerWith(s)))
	require.Equal(t, exitNotFound, code)
	require.Contains(t, out, "banned, 50m left")
	require.Contains(t, errOut, "no traffic to shop.example")
}

func TestTop_WatchReportsSilentGatewaysAndPause(t *testing.T) {
	t.Parallel()
	watch := func(screen terminal.Screen) (out, errOut string) {
		some := pausedShop()
		some.Gateways = oneOfTwoGatewaysSilent()
		none := v1.Statistics{Gateways: []v1.Gateway{{Name: "10.0.0.1:8888", Error: "refused"}}}
		ctx, api := scriptedAPI(t,
			answerWith(pausedShop()), answerWith(some), answerWith(some), answerWith(none), answerWith(pausedShop()))
		out, errOut, code := runOnScreen(ctx, screen, "top shop.example --watch"+api)
		require.Zero(t, code, errOut)
		return out, errOut
	}
	_, errOut := watch(terminal.Screen{})
	require.Equal(t, 1, strings.Count(errOut, silentGateway), errOut)
	require.Equal(t, 1, strings.Count(errOut, "shop.example is paused"), errOut)
	require.Contains(t, errOut, "gateway 10.0.0.1:8888 did not answer (refused); retrying")

	out, _ := watch(terminal.Screen{Width: 120})
	frames := strings.Split(out, terminal.Home)[1:]
	require.NotContains(t, frames[0], "did not answer")
	require.True(t, strings.HasPrefix(frames[1], silentGateway), frames[1])
	require.Contains(t, frames[3], "did not answer (refused)")
	require.NotContains(t, frames[4], "did not answer")
}
