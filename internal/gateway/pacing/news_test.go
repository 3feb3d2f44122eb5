package pacing

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// idlePeers leave every window free.
type idlePeers struct{}

func (idlePeers) Stretch() float64 { return 1 }

func (idlePeers) Reserve(c Claim) Window {
	opens := time.Now().Add(c.After)
	return Window{Opens: opens, Closes: opens.Add(c.Length), RenewAt: opens.Add(c.Length)}
}

func simulateTwo(t *testing.T, test func(t *testing.T, a, b *Pacer)) {
	synctest.Test(t, func(t *testing.T) { test(t, NewShared("a", idlePeers{}), NewShared("b", idlePeers{})) })
}

// tell sends all of a Pacer's news to another, as JSON.
func tell(t *testing.T, from, to *Pacer) {
	sent, _ := from.Tell(0, 100)
	text, err := json.Marshal(sent)
	require.NoError(t, err)
	var received News
	require.NoError(t, json.Unmarshal(text, &received))
	to.Hear(received, func(s SharedPause) { to.HearPause(s) })
}

func (p *Pacer) isRefused(page Page, retryAfter time.Duration) (length time.Duration) {
	return p.Pause("shop", "", RateLimit{
		At: time.Now(), RetryAfter: retryAfter, Status: http.StatusTooManyRequests, Page: page, UsualSpacing: time.Second,
	})
}

func (p *Pacer) isServed(page Page) { p.Succeed("shop", "", page, time.Now()) }

func (p *Pacer) stateOfShop() pause {
	state := p.pauses.get(pauseKey{site: "shop"})
	state.replica = replica{}
	return state
}

func TestNews_LeadsToTheStateOfAGatewayOnItsOwn(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, a, b *Pacer) {
		alone := New()
		// A digit is the refusal of that page, and a letter from a is its success.
		for i, event := range "1aeeeeeeeee2eeeeeeeeee333eeeeeeeee44d4eee55e5678eeeeeeeeeeee2" {
			<-time.After(alone.Paused("shop", "") + time.Second)
			carrier, other := a, b
			if i%2 == 0 {
				carrier, other = b, a
			}
			for _, p := range []*Pacer{alone, carrier} {
				if event >= 'a' {
					p.isServed(Page(event - 'a' + 1))
				} else {
					p.isRefused(Page(event-'0'), 0)
				}
			}
			tell(t, carrier, other)
			tell(t, carrier, other) // a repeat changes nothing
			tell(t, other, carrier)

			want, got := alone.stateOfShop(), other.stateOfShop()
			want.backoff, got.backoff = 0, 0 // which only matters if nothing has been served
			require.Equal(t, want, got, "event %d", i)
		}
	})
}

func TestNews_KeepsTheLongerOfTwoPausesAtOnce(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, a, b *Pacer) {
		a.isRefused(1, 10*time.Minute)
		b.isRefused(2, time.Second)
		tell(t, b, a)
		tell(t, a, b)
		require.Equal(t, 10*time.Minute, a.Paused("shop", ""))
		require.Equal(t, 10*time.Minute, b.Paused("shop", ""))
	})
}

func TestNews_FollowsAGatewayWhoseClockIsAhead(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, a, b *Pacer) {
		ahead := SharedPause{Site: "shop", Left: time.Second, Version: Version{Time: time.Now().Add(time.Hour).UnixNano()}}
		a.HearPause(ahead)
		b.HearPause(ahead)
		<-time.After(2 * time.Second)
		a.isRefused(1, time.Minute)
		tell(t, a, b)
		require.Equal(t, time.Minute, b.Paused("shop", ""))
	})
}

func TestNews_ReplacesWhatARelayedRefusalHasLedTo(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, a, b *Pacer) {
		a.isRefused(1, 5*time.Second)
		b.Pause("shop", "", RateLimit{At: time.Now(), RetryAfter: 5 * time.Second, Source: Relayed})
		tell(t, b, a)
		tell(t, a, b)
		require.Equal(t, http.StatusTooManyRequests, a.Slowdowns()["shop"][""].Status)
		require.Equal(t, a.stateOfShop(), b.stateOfShop())
	})
}

func TestNews_DoesNotBringBackALiftedPause(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, a, b *Pacer) {
		a.isRefused(1, time.Minute)
		late, _ := a.Tell(0, 1)
		<-time.After(time.Second)
		a.Unpause("shop", time.Now(), 0)
		b.Unpause("shop", time.Now(), 0)
		require.Zero(t, b.HearPause(SharedPause{Site: "shop", Left: 59 * time.Second, Length: time.Minute}))

		<-time.After(time.Second)
		require.Zero(t, a.HearPause(late.Pauses[0]), "its time in transit makes it look later than the unpause")
		require.Zero(t, a.Paused("shop", ""))
	})
}

func TestNews_HasWhatWasRestored(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, a, b *Pacer) {
		earlier := New()
		earlier.isRefused(1, time.Second)
		<-time.After(2 * time.Second)
		a.RestorePause(earlier.SavePauses()[0])
		a.RestoreResponseTime(SavedResponseTime{Site: "shop", Scope: "shop", Usual: time.Minute, NotedAt: time.Now()})
		tell(t, a, b)
		require.Equal(t, earlier.Slowdowns(), b.Slowdowns())
		require.Equal(t, time.Minute, b.SaveResponseTimes()[0].Usual)
	})
}

func TestTell_ForgetsWhatIsOutOfDate(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, a, _ *Pacer) {
		for i := range 10 * minSweep {
			a.Pause(fmt.Sprint("shop", i), "", RateLimit{At: time.Now()})
			<-time.After(time.Second)
		}
		require.LessOrEqual(t, len(a.log.changes), minSweep)
		<-time.After(time.Hour)
		news, through := a.Tell(0, 100)
		require.Zero(t, news.Len())
		require.EqualValues(t, 10*minSweep, through)
	})
}

func TestCalendar_BooksASlowedSiteInLineAndAtTheLastMoment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var cal Calendar
		book := func(gateway string, spacing time.Duration) bool {
			slowed := Slowed{Site: "shop", AfterRateLimits: spacing}
			_, booked := cal.Book(gateway, Claim{Site: "shop", Slowed: slowed, Length: time.Millisecond, Within: time.Hour})
			return booked
		}
		require.True(t, book("a", time.Second))
		require.False(t, book("b", time.Second))
		require.False(t, book("c", time.Second))

		<-time.After(time.Second)
		require.False(t, book("b", 2*time.Second), "the spacing has widened")
		require.False(t, book("c", 2*time.Second))

		<-time.After(time.Second)
		require.False(t, book("a", 2*time.Second), "it has had its turn")
		require.False(t, book("c", 2*time.Second), "b is ahead")

		<-time.After(time.Second)
		require.True(t, book("c", 2*time.Second), "b has stopped asking")
	})
}

// latePeers answer after a window has closed, for as long as its slack is small.
type latePeers struct{ lengths chan time.Duration }

func (latePeers) Stretch() float64 { return 1 }

func (l latePeers) Reserve(c Claim) Window {
	l.lengths <- c.Length
	w := idlePeers{}.Reserve(c)
	<-time.After(2 * minSlack)
	return w
}

func TestAcquire_WidensItsWindowsAfterMissingOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := latePeers{lengths: make(chan time.Duration, 10)}
		p := NewShared("a", peers)
		r := Request{Site: "shop", Limits: Limits{Rates: rateOf(100), SharedRate: true}}
		for _, step := range []struct {
			idle    time.Duration
			lengths []time.Duration
		}{
			{0, []time.Duration{minSlack, busySlack}},
			{busyFor / 2, []time.Duration{busySlack}},
			{busyFor / 2, []time.Duration{minSlack, busySlack}},
		} {
			<-time.After(step.idle)
			turn, err := p.Acquire(t.Context(), r, inAnHour())
			require.NoError(t, err)
			turn.Release()
			require.Len(t, peers.lengths, len(step.lengths))
			for _, want := range step.lengths {
				require.Equal(t, want, <-peers.lengths)
			}
		}
	})
}

func TestNews_PassesOnResponseTimesToAGatewayThatStartsLater(t *testing.T) {
	t.Parallel()
	simulateTwo(t, func(t *testing.T, a, b *Pacer) {
		r := Request{Site: "shop", Limits: Limits{Rates: rateOf(1), SharedRate: true, FollowsResponseTime: true}}
		turn, err := a.Acquire(t.Context(), r, inAnHour())
		require.NoError(t, err)
		turn.NoteResponseTime(time.Minute)
		turn.Release()

		later := NewShared("c", idlePeers{})
		tell(t, a, b)
		tell(t, b, later)
		require.Equal(t, time.Minute, later.responseTimes.get(turn.responseKey()).latest[keptResponseTimes-1].took)
	})
}
