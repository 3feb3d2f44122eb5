package traffictext

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func TestFailureShare_NeverRoundsToNoneOrAll(t *testing.T) {
	t.Parallel()
	for want, n := range map[string][2]int64{
		"": {0, 0}, "0%": {1000, 0}, "<1%": {1000, 1}, "1%": {1000, 10}, "99%": {1000, 999}, "100%": {1000, 1000},
	} {
		require.Equal(t, want, FailureShare(v1.Traffic{RecentRequests: n[:1], RecentFailures: n[1:]}, now))
	}
}

func TestFailureShare_ClaimsNothingAboutTunnels(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		requests, failures int64
		age                time.Duration // of the last use of a tunnel
		want               string
	}{
		{10, 0, 0, "not visible"},
		{10, 0, RecentTime, "0%"},
		{10, 3, 0, "≥30%"},
		{1000, 1, 0, ">0%"},
		{10, 10, 0, "100%"},
		{0, 0, 0, "not visible"}, // a tunnel that opened long ago is still in use
		{0, 0, RecentTime, ""},
	} {
		traffic := v1.Traffic{
			RecentRequests: []int64{c.requests}, RecentFailures: []int64{c.failures}, HiddenAt: now.Add(-c.age),
		}
		require.Equal(t, c.want, FailureShare(traffic, now), "%+v", c)
	}
}

func TestRecentRequests_MarksCountThatMayBeTooLow(t *testing.T) {
	t.Parallel()
	for want, traffic := range map[string]v1.Traffic{
		"":                    {UncountedAt: now.Add(-time.Hour)},
		"2 requests":          {RecentRequests: []int64{2}},
		"at least 2 requests": {RecentRequests: []int64{2}, UncountedAt: now},
		"at least 1 request":  {UncountedAt: now},
	} {
		require.Equal(t, want, RecentRequests(traffic, now))
	}
}

func TestCost_NeverShowsUnknownAsFree(t *testing.T) {
	t.Parallel()
	for want, traffic := range map[string]v1.Traffic{
		"":                    {},
		"not billed":          {SentBytes: 1},
		"unknown":             {SentBytes: 1, UnpricedBytes: 1},
		"<0.01 USD + unknown": {SentBytes: 2, UnpricedBytes: 1, Cost: map[string]float64{"USD": 1e-9}},
		"1.00 EUR + 2.50 USD": {SentBytes: 1, Cost: map[string]float64{"USD": 2.5, "EUR": 1}},
	} {
		require.Equal(t, want, Cost(traffic))
	}
}

func TestLatency_ChoosesUnit(t *testing.T) {
	t.Parallel()
	for want, seconds := range map[string]float64{"": 0, "<1 ms": 0.0002, "999 ms": 0.999, "1.0 s": 0.9999} {
		require.Equal(t, want, Latency(seconds))
	}
}
