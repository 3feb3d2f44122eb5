package pacing

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCalendar_KeepsASpacingBetweenGateways(t *testing.T) {
	t.Parallel()
	const s = time.Second
	rate := Claim{Site: "shop", RateSpacing: s, Length: s, Within: time.Hour}
	with := func(change func(*Claim)) Claim {
		c := rate
		change(&c)
		return c
	}
	delayed := with(func(c *Claim) {
		c.Host = "www"
		c.Delay = 10 * s
	})
	tunnel := with(func(c *Claim) { c.Kind = NewTunnel })
	first := with(func(c *Claim) { c.Kind = FirstInTunnel })
	inASecond := with(func(c *Claim) { c.After = s })
	urgent := with(func(c *Claim) { c.Within = s })
	type step struct {
		gateway string
		claim   Claim
		want    time.Duration
	}
	for name, steps := range map[string][]step{
		"in order of arrival":            {{"a", rate, 0}, {"b", rate, 2 * s}, {"c", rate, 4 * s}},
		"not between its own":            {{"a", rate, 0}, {"a", rate, 0}, {"b", rate, 2 * s}},
		"no extension past another's":    {{"a", rate, 0}, {"b", rate, 2 * s}, {"a", inASecond, 4 * s}},
		"before a host's distant window": {{"a", delayed, 0}, {"b", delayed, 11 * s}, {"c", rate, 2 * s}},
		"a tunnel and its first request": {{"a", tunnel, 0}, {"b", first, 0}, {"c", tunnel, 2 * s}, {"d", rate, 4 * s}},
		"nothing that is too late":       {{"a", rate, 0}, {"b", urgent, 2 * s}, {"c", rate, 2 * s}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var calendar Calendar
			for i, step := range steps {
				wait, booked := calendar.Book(step.gateway, step.claim)
				require.Equal(t, step.want, wait, "%s: step %d", name, i)
				require.Equal(t, wait <= step.claim.Within, booked, "%s: step %d", name, i)
			}
		})
	}
}

func TestCalendar_BoundsTheWindowsOfAScope(t *testing.T) {
	t.Parallel()
	var calendar Calendar
	for i := range maxEntriesForScope + 1 {
		c := Claim{Site: "shop", RateSpacing: 1, Length: 1, After: time.Duration(i+1) * time.Hour, Within: maxClaimDuration}
		_, booked := calendar.Book("a", c)
		require.Equal(t, i < maxEntriesForScope, booked)
	}
}

func TestClaim_IsValidOnlyWithinBounds(t *testing.T) {
	t.Parallel()
	require.True(t, Claim{Site: "shop", Delay: time.Hour, Length: time.Second}.IsValid())
	for _, c := range []Claim{
		{},
		{Length: time.Hour},
		{Length: 1, Delay: -1},
		{Length: 1, After: never},
		{Length: 1, Kind: 9},
		{Length: 1, Host: strings.Repeat("a", 256)},
	} {
		require.False(t, c.IsValid(), "%+v", c)
	}
}
