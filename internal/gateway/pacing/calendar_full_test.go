package pacing

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCalendar_FullOfDelaysStillBooksARate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cal := Calendar{Pacer: New()}
		books := func(c Claim) bool {
			c.Length = time.Second
			_, booked := cal.Book("a", c)
			return booked
		}
		for i := range cal.maxScopes() {
			require.True(t, books(Claim{Host: strconv.Itoa(i), Delay: time.Minute}))
		}
		require.Zero(t, cal.Pacer.LastFull())
		require.False(t, books(Claim{Host: "late", Delay: time.Minute}))
		require.True(t, books(Claim{Site: "shop", RateSpacing: time.Second}))
		require.Equal(t, time.Now(), cal.Pacer.LastFull())

		cal.Pacer.SetMaxSites(MinRemembered + 1)
		require.True(t, books(Claim{Host: "late", Delay: time.Minute}))
	})
}
