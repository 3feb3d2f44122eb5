package gateway

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

func (l *lab) sessionExits(n int) (exits []string) {
	for i := range n {
		exits = append(exits, l.exit(fmt.Sprint("session-", i)))
	}
	return exits
}

// startWithCartOn starts the gateway with two upstreams, and pins session-cart to the first.
func (l *lab) startWithCartOn(pinned, other *testUpstream) {
	l.start(pinned)
	require.Equal(l.t, pinned.Metadata.Name, l.exit("session-cart"))
	l.setFleet(pinned, other)
}

func TestSessions_MoveOnlyWithTheirProxy(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		fleet := l.upstreams(working, strings.Split("abcdefghij", "")...)
		l.start(fleet...)
		before := l.sessionExits(1000)
		for _, u := range fleet {
			assert.InDelta(t, 100, len(u.received()), 35)
		}

		slices.Reverse(fleet)
		l.setFleet(fleet[1:]...)
		after := l.sessionExits(1000)
		for i := range before {
			require.Equal(t, before[i] == "j", before[i] != after[i], "session %d", i)
		}

		l.setFleet(append(fleet, l.upstream("new", working))...)
		assert.Equal(t, after, l.sessionExits(1000))
	})
}

func TestSessions_AreBoundedAndExpire(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.Limits.MaxSessions, l.opts.Limits.SessionTimeout = 10, time.Minute
		l.start(l.upstreams(working, "a", "b", "c")...)
		before := l.sessionExits(30)
		assert.Equal(t, 10, l.balancer.SessionCount())
		l.openTunnel("session-open")
		advance(2 * time.Minute)
		assert.Equal(t, 1, l.balancer.SessionCount())
		assert.Equal(t, before, l.sessionExits(30), "hashing gives the same exits without pins")
	})
}

func TestSessions_MoveOnUpstreamFaultOnly(t *testing.T) {
	t.Parallel()
	for want, failure := range map[string]behaviour{"a": respondsStatus(503), "b": silent} {
		simulate(t, func(t *testing.T, l *lab) {
			a := l.upstream("a", working)
			l.startWithCartOn(a, l.upstream("b", working))
			a.set(failure)
			assert.Equal(t, "b", l.exit("session-cart"))
			synctest.Wait() // for the check to meet the failure
			a.set(working)
			advance(time.Minute)
			assert.Equal(t, want, l.exit("session-cart"))
		})
	}
}

func TestSessions_BelongToTheirToken(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useTokens("one: scopes: [gateway]", "two: scopes: [gateway]")
		a := l.upstream("a", working)
		l.start(a)
		l.exit("session-cart:secret-one")
		exit, ip, _ := l.SessionExit(l.opts.Tokens.Named("one"), "cart")
		assert.Equal(t, []string{"default/a", a.Status.EgressIP}, []string{exit, ip})
		_, _, ok := l.SessionExit(l.opts.Tokens.Named("two"), "cart")
		assert.False(t, ok)
	})
}

func TestSessions_ForwardedReportBansOneExit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		unused := struct{ feedback.Fleet }{}
		l.opts.Bans = feedback.New(unused, feedback.Options{Logger: l.opts.Logger, Clock: fleetview.SystemClock{}})
		l.start(l.upstreams(working, "a", "b", "c")...)
		first := l.exit("session-cart")
		advance(time.Second)
		l.opts.Bans.ForwardSession(access.Everything().Name, "cart", site)
		moved := l.countExits(3, "session-cart")
		assert.Len(t, moved, 1)
		assert.NotContains(t, moved, first)
		assert.Len(t, l.countExits(6, ""), 2)
	})
}

func TestSessions_StayWhenEveryAttemptFails(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a, b := l.upstream("a", working), l.upstream("b", silent)
		l.startWithCartOn(a, b)
		a.set(silent)
		require.Empty(t, l.exit("session-cart"))
		a.set(working)
		b.set(working)
		advance(time.Minute)
		assert.Equal(t, "a", l.exit("session-cart"))
	})
}

func TestSessions_LeaveAnExitThatTheirTokenLoses(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		rewrite := l.useTokens("one: scopes: [gateway]")
		gold, tin := l.upstream("gold", working), l.upstream("tin", working)
		tin.Metadata.Labels = map[string]string{"tier": "tin"}
		l.start(gold)
		require.Equal(t, "gold", l.exit("session-cart:secret-one"))
		l.setFleet(gold, tin)
		rewrite("one: scopes: [gateway], labels: tier=tin")
		advance(3 * maintenanceInterval)
		assert.Equal(t, "tin", l.exit("session-cart:secret-one"))
	})
}
