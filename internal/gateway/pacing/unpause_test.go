package pacing

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestUnpause_LeavesOtherSitesPaused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := New()
		p.Pause("shop", "", RateLimit{At: time.Now(), RetryAfter: time.Minute})
		p.Pause("news", "", RateLimit{At: time.Now(), RetryAfter: time.Minute})
		p.Pause("blog", "203.0.113.7", RateLimit{At: time.Now(), RetryAfter: time.Minute})

		lifted := p.Unpause("shop", time.Now(), 0)
		require.Zero(t, lifted.Exits)
		require.Zero(t, p.Paused("shop", ""))
		require.Equal(t, time.Minute, p.Paused("news", ""))
		require.Equal(t, time.Minute, p.Paused("blog", "203.0.113.7"))
	})
}
