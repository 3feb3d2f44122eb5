package admission

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/relay"
)

func TestLastWait_FollowsATunnelFromItsAdmissionToItsTurn(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		c, gate := f.openTunnel()
		require.Equal(t, Wait{For: ForAdmission}, c.LastWait())

		f.pause(shop)
		require.Positive(t, gate.Delay())
		require.Equal(t, Wait{For: ForRest}, c.LastWait())

		require.True(t, gate.AwaitTurn(relay.FirstRequest))
		require.Equal(t, Wait{For: ForTurn}, c.LastWait())
	})
}

// The lack stays until the request next looks for an exit, which it need not do if another has fetched its robots.txt.
func TestLastWait_IsNotHiddenByAnEarlierLackOfExits(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		lack := proxyerr.NoUpstream("every exit is down")
		c := f.admit(Request{})
		require.NoError(t, c.AwaitRestart(c.ctx, lack))
		require.Equal(t, Wait{For: ForExit, LackOfExit: lack}, c.LastWait())

		unreadable := proxyerr.TooManyRequests("robots.txt cannot be fetched")
		c.BeginWait(ForRobots)
		c.NoteRobotsFailure(unreadable)
		require.Equal(t, Wait{For: ForRobots, RobotsFailure: unreadable, LackOfExit: lack}, c.LastWait())

		c.BeginWait(ForTurn)
		require.Equal(t, Wait{For: ForTurn, LackOfExit: lack}, c.LastWait())
	})
}
