package runport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	pausedSite = "shop.example"
	longPause  = 3 * time.Minute
)

// simulateServed runs test with the port of a run that has just got a page of pausedSite.
func simulateServed(t *testing.T, test func(*testing.T, *Port)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := new(Port)
		p.NoteServed(pausedSite, time.Now())
		test(t, p)
	})
}

// ask reports whether a request for a page is held. If not, it is told to wait.
func (p *Port) ask(page uint64) (isHeld bool) {
	w := p.BeginWork(pausedSite, page)
	defer w.End()
	if p.HoldsThroughPause(pausedSite, longPause) {
		return true
	}
	w.NoteRefused(longPause)
	return false
}

func TestHold_SparesAWorkerThatObeysEachRetryAfter(t *testing.T) {
	simulateServed(t, func(t *testing.T, p *Port) {
		for range 4 {
			require.False(t, p.ask(1))
			<-time.After(longPause - time.Second)
		}
	})
}

func TestHold_BeginsWithAnEarlyRepeat(t *testing.T) {
	simulateServed(t, func(t *testing.T, p *Port) {
		defer p.BeginWork(pausedSite, 9).End()
		for page := range uint64(5) {
			require.False(t, p.ask(page), "several workers that go on to other pages may each obey")
		}
		require.False(t, p.ask(0), "an unknown page is no repeat")
		require.True(t, p.ask(1))
	})
}

func TestHold_BeginsWhenALoneWorkerGoesOn(t *testing.T) {
	simulateServed(t, func(t *testing.T, p *Port) {
		w := p.BeginWork(pausedSite, 1)
		w.NoteRetryAfter(longPause)
		w.End()
		require.False(t, p.ask(2), "the next worker may not have heard of the pause")
		require.True(t, p.ask(3))
	})
}

func TestHold_AllowsForTheWorkersAtOtherSites(t *testing.T) {
	simulateServed(t, func(t *testing.T, p *Port) {
		for range 3 {
			defer p.BeginWork("other.example", 0).End()
		}
		for page := range uint64(4) {
			require.False(t, p.ask(page+1))
		}
		require.True(t, p.ask(5))
	})
}

func TestNoteDismissed_IsTakenBackOnlyByALaterRequest(t *testing.T) {
	simulateServed(t, func(t *testing.T, p *Port) {
		p.ask(1)
		require.True(t, p.ask(1))
		sentBefore := time.Now()
		<-time.After(time.Second)
		p.NoteDismissed(pausedSite)
		<-time.After(time.Second)

		p.NoteServed(pausedSite, sentBefore)
		require.False(t, p.ask(1))
		p.NoteServed(pausedSite, time.Now())
		require.True(t, p.ask(1))
	})
}

func TestHold_BeginsWhenWorkersGoOnThatWereAllWaiting(t *testing.T) {
	simulateServed(t, func(t *testing.T, p *Port) {
		defer p.BeginWork(pausedSite, 1).End()
		second := p.BeginWork(pausedSite, 2)
		<-time.After(quietTime)
		second.NoteRefused(longPause)
		second.End()
		require.True(t, p.ask(3))
	})
}
