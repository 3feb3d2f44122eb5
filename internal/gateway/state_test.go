package gateway

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/gateway/statestore"
)

// keepState restores the state in dir and saves it there, until stop is called.
func (l *lab) keepState(dir string) (_ *statestore.Store, stop func()) {
	store, err := statestore.Open(l.t.Context(), dir, l.StateParts(), func(problem string) { l.t.Error(problem) })
	require.NoError(l.t, err)
	ctx, cancel := context.WithCancel(l.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		store.Run(ctx)
	}()
	stop = func() {
		cancel()
		<-done
	}
	l.t.Cleanup(stop)
	return store, stop
}

// successor returns a lab that has not started, with the same settings and network as l.
func (l *lab) successor() *lab {
	next := newLab(l.t)
	next.simulated = true
	next.nextPort = l.nextPort
	next.opts.Settings = l.opts.Settings
	next.opts.Tokens = l.opts.Tokens
	l.listeners.Range(func(address, listener any) bool {
		next.listeners.Store(address, listener)
		return true
	})
	return next
}

func (l *lab) stickyExits(n int) (exits []string) {
	for i := range n {
		exits = append(exits, l.exit(fmt.Sprint("session-s", i)))
	}
	return exits
}

func TestState_SurvivesARestart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		dir := t.TempDir()
		exits := l.upstreams(working, "a", "b", "c", "d")
		l.start(exits[:2]...)
		_, stop := l.keepState(dir)
		pinned := l.stickyExits(40)
		l.ban(exits[0], "news.invalid")
		l.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: "slow.invalid", At: time.Now(), RetryAfter: 20 * time.Second})
		advance(time.Second)
		before := l.Statistics(everything)
		stop()

		next := l.successor()
		next.start(exits...)
		next.keepState(dir)
		require.Equal(t, before, next.Statistics(everything))
		require.Equal(t, pinned, next.stickyExits(40))
		require.True(t, next.opts.Bans.For("news.invalid")(exits[0].Status.EgressIP))
		_, took := next.timed(protocolHTTP, "slow.invalid", "")
		require.Equal(t, 19*time.Second, took)
		_, took = next.timed(protocolHTTP, "slow.invalid", "")
		require.Equal(t, 500*time.Millisecond, took, "the learned rate")
	})
}

func TestState_ReachesTheSuccessorUntilTheLastClientLeaves(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		dir := t.TempDir()
		exits := l.upstreams(working, "a", "b", "c", "d")
		l.start(exits[0])
		store, stop := l.keepState(dir)
		l.countExits(3, "")
		store.Release()

		next := l.successor()
		next.start(exits...)
		next.keepState(dir)
		next.countExits(2, "")
		var pinned []string
		for range 3 { // equal traffic in each late file
			pinned = l.stickyExits(10)
			advance(time.Second)
		}
		l.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: "slow.invalid", At: time.Now(), RetryAfter: 20 * time.Second})
		stop()
		advance(time.Second)

		require.EqualValues(t, 3+2+30, next.Statistics(everything).Total.Requests)
		require.Equal(t, pinned, next.stickyExits(10))
		_, took := next.timed(protocolHTTP, "slow.invalid", "")
		require.Equal(t, 19*time.Second, took)
	})
}

func TestState_KeepsThePinOfAnExitThatIsNotKnownYet(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		dir := t.TempDir()
		exits := l.upstreams(working, "a", "b", "c", "d")
		l.start(exits[0])
		_, stop := l.keepState(dir)
		pinned := l.stickyExits(10)
		stop()

		next := l.successor()
		next.start()
		next.keepState(dir)
		next.setFleet(exits...)
		require.Equal(t, pinned, next.stickyExits(10))

		next.setReachable(exits[0], false)
		moved := next.stickyExits(10)
		advance(2 * time.Minute)
		require.Equal(t, moved, next.stickyExits(10))
		next.setReachable(exits[0], true)
		advance(5 * time.Minute)
		require.Empty(t, next.ejected())
		require.Equal(t, moved, next.stickyExits(10), "an ejection moves a restored pin for good, as it does any other")
	})
}

func TestState_HoldsNoSecret(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		dir := t.TempDir()
		l.useTokens("shop: scopes: [gateway]")
		l.useList("http://ann:secret-password@" + l.upstream("a", working).addr)
		l.opts.Budgets = ampleBudgets(meteredList, meteredToken)
		l.start()
		_, stop := l.keepState(dir)
		require.Equal(t, http.StatusOK, l.request(protocolHTTP, site, "session-secret7:secret-shop").status)
		stop()
		names, err := filepath.Glob(filepath.Join(dir, "*.json"))
		require.NoError(t, err)
		require.Len(t, names, len(l.StateParts()))
		for _, name := range names {
			text, err := os.ReadFile(name)
			require.NoError(t, err)
			require.NotRegexp(t, "secret|private|ann", string(text), name)
		}
	})
}

// The files hold four sticky ids, a ban and a pause, as of the start of simulated time. Later releases must read them.
func TestState_OpensFormat1(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/state1")))
		exits := l.upstreams(working, "a", "b", "c", "d")
		l.start(exits...)
		l.keepState(dir)
		sites := l.Statistics(everything).Sites
		require.Equal(t, "slow.invalid", sites[0].Name, "it is paused")
		require.EqualValues(t, 4, sites[1].Requests)
		require.EqualValues(t, 4, l.Statistics(sitestats.Query{Proxy: "default/b"}).Total.Requests)
		require.Equal(t, []string{"b", "b", "b", "b"}, l.stickyExits(4))
		require.True(t, l.opts.Bans.For("news.invalid")(exits[0].Status.EgressIP))
		_, took := l.timed(protocolHTTP, "slow.invalid", "")
		require.Equal(t, 20*time.Second, took)
	})
}

func TestGateway_WaitsUntilItKnowsAnExit(t *testing.T) {
	t.Parallel()
	restored := &fleetview.State{Snapshot: &fleetview.Snapshot{Restored: true}, Stale: true}
	for name, state := range map[string]*fleetview.State{"no view": nil, "restored view": restored} {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
				l.start()
				l.fleet.Store(state)
				late, took := l.timed(p, site, "")
				late.assertRefused(t, http.StatusServiceUnavailable, "no current list")
				require.Equal(t, l.opts.Limits.WakeTimeout, took)

				waiting := l.send(p, "")
				advance(10 * time.Second)
				l.setFleet(l.upstream("a", working))
				require.Equal(t, "a", (<-waiting).exit)
			})
		})
	}
}

func TestSessions_MoveToTheYoungerHalfOfAPool(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		var members []*testUpstream
		for i, name := range []string{"e", "d", "c", "b", "a"} { // oldest first
			m := l.member("shop", name)
			m.Metadata.CreatedAt = time.Unix(int64(i+1), 0)
			members = append(members, m)
		}
		l.start(members...)
		before := l.stickyExits(100)
		require.Subset(t, before, []string{"a", "b", "c", "d", "e"}, "a new id may get any member")

		l.setFleet(members[1:]...)
		for i, exit := range l.stickyExits(100) {
			if before[i] == "e" {
				require.Contains(t, []string{"a", "b"}, exit)
			} else {
				require.Equal(t, before[i], exit)
			}
		}

		l.ban(members[3], site)
		l.ban(members[4], site)
		require.Subset(t, []string{"c", "d"}, l.stickyExits(100), "an older member is better than none")
	})
}

func TestState_KeepsThePinsOfListEntries(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		dir := t.TempDir()
		var entries []string
		for _, u := range l.upstreams(working, "a", "b", "c", "d") {
			entries = append(entries, "http://"+u.addr)
		}
		l.useList(entries[0])
		l.start()
		_, stop := l.keepState(dir)
		pinned := l.stickyExits(40)
		stop()

		next := l.successor()
		next.useList(entries...)
		next.start()
		next.keepState(dir)
		require.Equal(t, pinned, next.stickyExits(40))
	})
}

func TestState_LateFileMovesNoIDThatTheSuccessorHasPinned(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		dir := t.TempDir()
		exits := l.upstreams(working, "a", "b", "c", "d")
		l.start(exits[0])
		store, stop := l.keepState(dir)
		store.Release()

		next := l.successor()
		next.start(exits...)
		next.keepState(dir)
		pinned := next.stickyExits(40)
		require.NotEqual(t, pinned, l.stickyExits(40))
		stop()
		advance(time.Second)
		require.Equal(t, pinned, next.stickyExits(40))
	})
}

// A client reports a ban by its sticky id, and may do so just after a restart.
func TestState_KeepsTheLastExitOfAStickyID(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		dir := t.TempDir()
		exit := l.upstream("a", working)
		l.useTokens("shop: scopes: [gateway]")
		l.start(exit)
		_, stop := l.keepState(dir)
		require.Equal(t, "a", l.exit("session-ann:secret-shop"))
		stop()

		next := l.successor()
		next.start(exit)
		next.keepState(dir)
		_, egressIP, known := next.SessionExit(&access.Grant{Name: "shop"}, "ann")
		require.True(t, known)
		require.Equal(t, exit.Status.EgressIP, egressIP)
	})
}

func TestState_SetsAsideSessionsWithAnIndexOutOfRange(t *testing.T) {
	t.Parallel()
	for _, indexes := range []string{
		`"exit":1,"pins":[{"selector":0,"upstream":0}]`,
		`"exit":0,"pins":[{"selector":1,"upstream":0}]`,
		`"exit":0,"pins":[{"selector":0,"upstream":-1}]`,
	} {
		simulate(t, func(t *testing.T, l *lab) {
			path := filepath.Join(t.TempDir(), "sessions.json")
			writeLines(t, path, `{"format":1,"state":{"upstreams":[{"name":"a"}],"selectors":[{}],`,
				fmt.Sprintf(`"sessions":[{"id":1,"usedAt":%d,%s}]}}`, time.Now().Unix(), indexes))
			l.start(l.upstream("a", working))
			var problems []string
			report := func(problem string) { problems = append(problems, problem) }
			store, err := statestore.Open(t.Context(), filepath.Dir(path), l.StateParts(), report)
			require.NoError(t, err)
			defer store.Release()
			require.Len(t, problems, 1, indexes)
			require.FileExists(t, path+".damaged")
			require.Zero(t, l.balancer.SessionCount())
		})
	}
}

func TestState_StatisticsSurviveAKill(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		dir := t.TempDir()
		exits := l.upstreams(working, "a")
		l.start(exits...)
		l.keepState(dir)
		for range 2 { // the first periodic save is never skipped
			l.countExits(3, "")
			advance(10 * time.Second)
		}
		leftByKill := t.TempDir()
		require.NoError(t, os.CopyFS(leftByKill, os.DirFS(dir)))

		next := l.successor()
		next.start(exits...)
		next.keepState(leftByKill)
		require.EqualValues(t, 2*3, next.Statistics(everything).Total.Requests)
	})
}
