package auth

import (
	"log/slog"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

// stoppedClock moves only when a test sets it.
type stoppedClock struct {
	fleetview.SystemClock
	now time.Time
}

func (c *stoppedClock) Now() time.Time { return c.now }

func (c *stoppedClock) newSession(token, id string) session {
	return session{
		Session: access.Session{ID: id, Until: c.now.Add(sessionTTL)},
		grant:   &access.Grant{Name: token},
	}
}

func newLogouts() (*Logouts, *stoppedClock) {
	clock := &stoppedClock{now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)}
	return NewLogouts("", clock, slog.New(slog.DiscardHandler)), clock
}

func TestLogouts_EndAllSessionsOfATokenRatherThanGrowOrForget(t *testing.T) {
	t.Parallel()
	l, clock := newLogouts()
	open, ofOtherToken := clock.newSession("busy", "open"), clock.newSession("other", "open")
	for i := range maxLogoutsPerToken {
		l.add(clock.newSession("busy", strconv.Itoa(i)))
	}
	require.False(t, l.has(open))

	l.file = filepath.Join(t.TempDir(), "logouts.json") // only now, because each save takes a sync
	l.add(clock.newSession("busy", "one too many"))
	require.Len(t, l.byToken["busy"].Sessions, 1)
	first := clock.newSession("busy", "0")
	clock.now = clock.now.Add(time.Second)
	for _, list := range []*Logouts{l, NewLogouts(l.file, clock, l.log)} {
		require.True(t, list.has(first))
		require.True(t, list.has(open))
		require.False(t, list.has(ofOtherToken))
		require.False(t, list.has(clock.newSession("busy", "later")))
	}
}

func TestLogouts_ForgetASessionOnlyOnceItHasExpired(t *testing.T) {
	t.Parallel()
	l, clock := newLogouts()
	early := clock.newSession("early", "a")
	l.add(early)

	clock.now = early.Until.Add(-time.Second)
	l.add(clock.newSession("late", "b"))
	require.True(t, l.has(early))

	clock.now = early.Until
	l.add(clock.newSession("late", "c"))
	require.NotContains(t, l.byToken, "early")
}

func TestLogouts_TellOnlyTheWatchersOfTheEndedSession(t *testing.T) {
	t.Parallel()
	l, clock := newLogouts()
	ended, other := clock.newSession("viewer", "a"), clock.newSession("viewer", "b")
	var told []string
	l.watch(ended, func() { told = append(told, "open") })
	l.watch(other, func() { told = append(told, "other") })
	stop := l.watch(ended, func() { told = append(told, "finished") })
	stop()

	l.add(ended)
	l.watch(ended, func() { told = append(told, "admitted just before") })
	require.Equal(t, []string{"open", "admitted just before"}, told)
}
