package runport

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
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
		p.NoteServed(pausedSite)
		test(t, p)
	})
}

// ask reports whether a request for a page is held. If not, it is told to wait.
func (p *Port) ask(page uint64) (isHeld bool) {
	w := p.BeginWork(pausedSite, basicClient, page)
	defer w.End()
	if p.HoldsThroughPause(pausedSite, basicClient, longPause) {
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
		defer p.BeginWork(pausedSite, basicClient, 9).End()
		for page := range uint64(5) {
			require.False(t, p.ask(page), "several workers that go on to other pages may each obey")
		}
		require.False(t, p.ask(0), "an unknown page is no repeat")
		require.True(t, p.ask(1))
	})
}

func TestHold_BeginsWhenALoneWorkerGoesOn(t *testing.T) {
	simulateServed(t, func(t *testing.T, p *Port) {
		w := p.BeginWork(pausedSite, basicClient, 1)
		w.NoteRetryAfter(longPause)
		w.End()
		require.False(t, p.ask(2), "the next worker may not have heard of the pause")
		require.True(t, p.ask(3))
	})
}

func TestHold_AllowsForTheWorkersAtOtherSites(t *testing.T) {
	simulateServed(t, func(t *testing.T, p *Port) {
		for range 3 {
			defer p.BeginWork("other.example", basicClient, 0).End()
		}
		for page := range uint64(4) {
			require.False(t, p.ask(page+1))
		}
		require.True(t, p.ask(5))
	})
}

func TestHold_IgnoresTheWorkersOfAnotherKind(t *testing.T) {
	simulateServed(t, func(t *testing.T, p *Port) {
		for _, site := range []string{pausedSite, "other.example"} {
			defer p.BeginWork(site, browserLikeClient, 0).End()
		}
		require.False(t, p.ask(1))
		require.True(t, p.ask(2))
		require.False(t, p.HoldsThroughPause(pausedSite, browserLikeClient, longPause), "that kind may obey")
		require.Equal(t, 3, p.Workers())
	})
}

func TestHold_OfASiteThatHasNotServedNeedsAPauseAtTheFirstRequest(t *testing.T) {
	t.Parallel()
	for _, isPaused := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := new(Port)
			p.NoteFirstRequest(pausedSite, isPaused)
			p.NoteFirstRequest(pausedSite, true)
			require.False(t, p.ask(1))
			require.Equal(t, isPaused, p.ask(1))
			<-time.After(maxHold - longPause + time.Second)
			require.False(t, p.ask(1))
		})
	}
}

func TestResumeHolds_KeepsTheirEnd(t *testing.T) {
	simulateServed(t, func(t *testing.T, before *Port) {
		before.ask(1)
		require.Empty(t, before.TakeHolds())
		before.ask(1)
		<-time.After(maxHold - longPause)

		after := new(Port)
		ofLaterRelease := runlink.Hold{Site: pausedSite, ClientKind: 9}
		after.ResumeHolds(append(before.TakeHolds(), ofLaterRelease))
		require.Empty(t, before.TakeHolds())
		after.NoteFirstRequest(pausedSite, true)
		require.True(t, after.ask(1))
		<-time.After(time.Second)
		require.False(t, after.ask(1))
	})
}

func TestClientKindOf_IsTheSameForAllRequestsOfACrawler(t *testing.T) {
	t.Parallel()
	overHTTP := http.Header{"User-Agent": {"a"}, "Accept-Encoding": {"gzip, deflate"}}
	overHTTPS := http.Header{"User-Agent": {"b"}, "Accept-Encoding": {"br, gzip, deflate"}, "Referer": {"/"}}
	require.Equal(t, ClientKindOf(overHTTP), ClientKindOf(overHTTPS))
}

func TestHold_BeginsWhenWorkersGoOnThatWereAllWaiting(t *testing.T) {
	simulateServed(t, func(t *testing.T, p *Port) {
		defer p.BeginWork(pausedSite, basicClient, 1).End()
		second := p.BeginWork(pausedSite, basicClient, 2)
		<-time.After(quietTime)
		second.NoteRefused(longPause)
		second.End()
		require.True(t, p.ask(3))
	})
}
