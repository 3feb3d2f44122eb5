package pacing

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestResponseTimes_NeverRaiseARate(t *testing.T) {
	t.Parallel()
	require.Equal(t, time.Second, responseTimes{usual: time.Second}.stretch(time.Second))
	require.Equal(t, 10*time.Minute, responseTimes{usual: 8 * time.Second}.stretch(10*time.Minute))
}

func TestResponseTimes_AreKeptOnlyForSlowSitesAndWithinTheLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := New()
		p.maxRemembered = 2
		answer := func(site string, took time.Duration) {
			r := Request{Site: site, Limits: Limits{Rates: rateOf(1), FollowsResponseTime: true}}
			turn, err := p.Acquire(t.Context(), r, inAnHour())
			require.NoError(t, err)
			turn.NoteResponseTime(took)
			turn.Release()
		}
		for i := range 4 {
			answer(strconv.Itoa(i), time.Minute)
		}
		require.Len(t, p.responseTimes.values, 2)

		for range keptResponseTimes {
			answer("0", time.Second)
		}
		require.Len(t, p.responseTimes.values, 1)
	})
}
