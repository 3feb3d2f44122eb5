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
		var cal Calendar
		books := func(c Claim) bool {
			c.Length = time.Second
			_, booked := cal.Book("a", c)
			return booked
		}
		for i := range maxScopes {
			require.True(t, books(Claim{Host: strconv.Itoa(i), Delay: time.Minute}))
		}
		require.False(t, books(Claim{Host: "late", Delay: time.Minute}))
		require.True(t, books(Claim{Site: "shop", RateSpacing: time.Second}))
	})
}
