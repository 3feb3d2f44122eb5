package pacing

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// failPages answers each page with a status just after the previous pause, and returns the pauses in seconds. A status
// of 0 is a report.
func (p *Pacer) failPages(status int, pages ...Page) (seconds []int) {
	for _, page := range pages {
		limit := RateLimit{At: time.Now(), Status: status, MayBeError: status != http.StatusTooManyRequests, Page: page}
		length := p.Pause("shop", "", limit)
		seconds = append(seconds, int(length/time.Second))
		<-time.After(length + time.Millisecond)
	}
	return seconds
}

func TestPause_DoublesUpToTheLimitOfItsStatus(t *testing.T) {
	t.Parallel()
	afterErrors := []int{1, 2, 4, 8, 16, 32, 32, 32, 32, 32, 32}
	afterOthers := []int{1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300}
	for status, want := range map[int][]int{
		500: afterErrors, 502: afterErrors, 503: afterErrors, 504: afterErrors, 429: afterOthers, 0: afterOthers,
	} {
		simulateTwo(t, func(t *testing.T, p, _ *Pacer) {
			assert.Equal(t, want, p.failPages(status, 1, 2, 3, 4, 5, 6, 1, 7, 2, 8, 9), status)
		})
	}
}

func TestPause_GoesOnDoublingAtAPeer(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, a, b *Pacer) {
		a.failPages(http.StatusBadGateway, 1, 2, 3, 4)
		tell(t, a, b)
		assert.Equal(t, []int{16}, b.failPages(http.StatusBadGateway, 4))
		tell(t, b, a)
		assert.Equal(t, []int{32}, a.failPages(http.StatusBadGateway, 5))
	})
}

func TestPause_GoesOnDoublingAfterARestart(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, before, after *Pacer) {
		before.failPages(http.StatusBadGateway, 1, 2, 3, 4)
		after.RestorePause(before.SavePauses()[0])
		assert.Equal(t, []int{16, 32, 32}, after.failPages(http.StatusBadGateway, 5, 6, 7))
	})
}

func TestPause_AfterAServerErrorIsLimitedDespiteALongerSavedBackoff(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, p, _ *Pacer) {
		const long = 256 * time.Second // release 0.9.0 has stored this after a 503
		p.RestorePause(SavedPause{Site: "shop", Until: time.Now().Add(-time.Second), Length: long, Backoff: long})
		assert.Equal(t, []int{32}, p.failPages(http.StatusServiceUnavailable, 1))
	})
}

func TestPause_StaysCappedUntilItEnds(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, p, peer *Pacer) {
		p.Pause("shop", "", RateLimit{At: time.Now(), RetryAfter: time.Hour})
		tell(t, p, peer)
		<-time.After(time.Second)
		peer.Pause("shop", "", RateLimit{At: time.Now(), RetryAfter: MaxPause})
		tell(t, peer, p)
		assert.True(t, p.Cause("shop", false).IsCapped, "after a peer has extended it")
		<-time.After(time.Second)
		p.Pause("shop", "", RateLimit{At: time.Now(), RetryAfter: MaxPause})
		assert.True(t, p.Cause("shop", false).IsCapped, "after a request in flight has extended it")

		<-time.After(MaxPause + time.Second)
		p.Pause("shop", "", RateLimit{At: time.Now(), RetryAfter: MaxPause})
		assert.False(t, p.Cause("shop", false).IsCapped)
	})
}

func TestRestorePause_CapsAPauseThatHasBeenRelayedFirst(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, before, after *Pacer) {
		before.Pause("shop", "", RateLimit{At: time.Now(), RetryAfter: time.Hour})
		after.Pause("shop", "", RateLimit{At: time.Now(), RetryAfter: MaxPause, Source: Relayed})
		after.RestorePause(before.SavePauses()[0])
		assert.True(t, after.Cause("shop", false).IsCapped)
	})
}
