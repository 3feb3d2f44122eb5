package banwatch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// lossesUntilBan returns how many comparisons an exit loses before it is banned.
func lossesUntilBan(e *evidence, key hostExit) int {
	losses := 1
	for e.lost(e.denied(key)) != banned {
		losses++
	}
	return losses
}

func TestEvidence_HostThatRefusesAtRandomNeedsTwiceAsMuch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEvidence()
		unlucky, other := hostExit{"shop", "a"}, hostExit{"shop", "b"}
		e.denied(unlucky) // a forbidden page
		e.served(unlucky)
		require.Equal(t, 7, lossesUntilBan(e, other))

		e.lost(e.denied(unlucky))
		e.served(unlucky)
		require.Equal(t, 14, lossesUntilBan(e, other))
		require.Equal(t, 7, lossesUntilBan(e, hostExit{"news", "b"}))
		<-time.After(randomMemory)
		require.Equal(t, 7, lossesUntilBan(e, other))
	})
}

func TestEvidence_RunOfForbiddenPagesIsInvestigatedLessAndLess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEvidence()
		var after []int
		for denials := 1; denials <= 50; denials++ {
			if denials == 30 {
				<-time.After(investigationInterval)
			}
			m := e.denied(hostExit{"shop", "a"})
			if e.beginInvestigation(m) {
				after = append(after, denials)
				e.servedOwnRequest(m)
				e.endInvestigation(m)
			}
		}
		require.Equal(t, []int{3, 6, 12, 24, 30}, after)
	})
}

func TestEvidence_SimultaneousDenialsBanNothing(t *testing.T) {
	e := newEvidence()
	var inFlight []mark
	for range 100 {
		inFlight = append(inFlight, e.denied(hostExit{"shop", "a"}))
	}
	for _, m := range inFlight {
		require.Equal(t, undecided, e.lost(m))
	}
	require.Equal(t, 2, lossesUntilBan(e, hostExit{"shop", "a"}))
}
