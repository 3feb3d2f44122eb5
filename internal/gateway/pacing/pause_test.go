package pacing

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// failPages answers each page with a 502 just after the previous pause, and returns the pauses in seconds.
func (p *Pacer) failPages(pages ...Page) (seconds []int) {
	for _, page := range pages {
		limit := RateLimit{At: time.Now(), Status: http.StatusBadGateway, MayBeError: true, Page: page}
		length := p.Pause("shop", "", limit)
		seconds = append(seconds, int(length/time.Second))
		<-time.After(length + time.Millisecond)
	}
	return seconds
}

func TestPause_After502GrowsOnlyOnceAURLIsRetried(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, p, _ *Pacer) {
		assert.Equal(t, []int{1, 2, 4, 8, 8, 8}, p.failPages(1, 2, 3, 4, 5, 6))
		assert.Equal(t, []int{16, 32, 64, 64, 64, 64}, p.failPages(1, 7, 2, 8, 9, 3), "first tries among the retries")
		assert.Equal(t, []int{8, 8, 8}, p.failPages(4, 10, 5), "after five minutes")
	})
}

func TestPause_After502GrowsWhenTheRetryGoesThroughAPeer(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, a, b *Pacer) {
		a.failPages(1, 2, 3, 4)
		tell(t, a, b)
		assert.Equal(t, []int{16}, b.failPages(4))
		tell(t, b, a)
		assert.Equal(t, []int{32}, a.failPages(5))
	})
}

func TestPause_After502KeepsGrowingAfterARestart(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, before, after *Pacer) {
		before.failPages(1, 2, 3, 4, 1)
		after.RestorePause(before.SavePauses()[0])
		assert.Equal(t, []int{32, 64}, after.failPages(2, 3))
	})
}
