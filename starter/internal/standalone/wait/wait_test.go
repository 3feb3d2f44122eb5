package wait

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDelay_GrowsWithTheWaitUpToInterval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for waited, want := range map[time.Duration]time.Duration{
			0:           minDelay,
			time.Second: 100 * time.Millisecond,
			time.Hour:   Interval,
		} {
			require.Equal(t, want, Delay(time.Now().Add(-waited)), waited)
		}
	})
}
