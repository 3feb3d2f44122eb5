package instance

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPrepareLimiter_LimitsEachProvider(t *testing.T) {
	t.Parallel()
	var limiter prepareLimiter
	var release func()
	for range maxConcurrentPrepares {
		var ok bool
		release, ok = limiter.tryAcquire("a")
		require.True(t, ok)
	}
	_, ok := limiter.tryAcquire("a")
	require.False(t, ok)
	_, ok = limiter.tryAcquire("b")
	require.True(t, ok, "providers have separate limits")
	release()
	_, ok = limiter.tryAcquire("a")
	require.True(t, ok)
}
