package runport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const pausedSite = "shop.example"

// servedPort returns the port of a crawler with one worker, which has just got a page of pausedSite.
func servedPort() *Port {
	p := new(Port)
	p.BeginWork()
	p.NoteServed(pausedSite, time.Now())
	p.EndWork()
	return p
}

func TestHoldsThroughPause_SparesACrawlerThatObeysEachRetryAfter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := servedPort()
		for range 3 {
			p.NoteRetryAfter(pausedSite, 3*time.Minute)
			require.False(t, p.HoldsThroughPause(pausedSite, 3*time.Minute))
			<-time.After(3 * time.Minute)
		}

		p.NoteRetryAfter(pausedSite, 3*time.Minute)
		p.NoteRetryAfter(pausedSite, 3*time.Minute)
		require.True(t, p.HoldsThroughPause(pausedSite, 3*time.Minute))
	})
}

func TestNoteDismissed_IsTakenBackOnlyByALaterRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := servedPort()
		p.NoteRetryAfter(pausedSite, time.Minute)
		p.NoteRetryAfter(pausedSite, time.Minute)
		sentBefore := time.Now()
		<-time.After(time.Second)
		p.NoteDismissed(pausedSite)
		<-time.After(time.Second)

		p.NoteServed(pausedSite, sentBefore)
		require.False(t, p.HoldsThroughPause(pausedSite, time.Minute))
		p.NoteServed(pausedSite, time.Now())
		require.True(t, p.HoldsThroughPause(pausedSite, time.Minute))
	})
}
