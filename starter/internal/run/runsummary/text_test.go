package runsummary

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

func TestText_NamesTheRuleThatRaisesTheBuiltInRate(t *testing.T) {
	t.Parallel()
	var traffic runlink.Traffic
	traffic.Site("fast.example").Requests = 900
	s := Summary{CommandExitCode: new(0)}
	s.SetTraffic(traffic, NewLedger())
	require.NotContains(t, s.Text(), "Pace:")

	for name, requests := range map[string]int64{"lone.example": 1, "a.example": 2, "b.example": 50} {
		var more runlink.Traffic
		more.Site(name).Requests = requests
		more.Site(name).HeldByBuiltInRate = true
		traffic.Add(&more)
	}
	s.SetTraffic(traffic, NewLedger())
	require.Regexp(t, `Pace: requests to b.example, a.example have waited .* 1/s; .* \{match: b.example, rate: 5/s\}`,
		s.Text())
	require.Empty(t, s.Warnings)
}

func TestText_SuggestsNoHigherRateForASiteInTrouble(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		cause    string
		failures int64
		suggests bool
	}{{"siteError", 9, true}, {"siteError", 10, false}, {"denied", 100, false}, {"rateLimited", 1, false}} {
		var traffic runlink.Traffic
		site := traffic.Site("shop.example")
		site.Requests = 100
		site.HeldByBuiltInRate = true
		site.Failures[c.cause] = c.failures
		s := Summary{CommandExitCode: new(0)}
		s.SetTraffic(traffic, NewLedger())
		require.Equal(t, c.suggests, strings.Contains(s.Text(), "Pace:"), c)
	}
}
