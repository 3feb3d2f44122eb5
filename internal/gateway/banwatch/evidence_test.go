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
	for e.lost(e.refused(key)) != banned {
		losses++
	}
	return losses
}

func TestEvidence_HostThatRefusesAtRandomNeedsTwiceAsMuch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEvidence()
		unlucky, other := hostExit{"shop", "a"}, hostExit{"shop", "b"}
		e.refused(unlucky) // a forbidden page
		e.served(unlucky)
		require.Equal(t, 7, lossesUntilBan(e, other))

		e.lost(e.refused(unlucky))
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
		for refusals := 1; refusals <= 50; refusals++ {
			if refusals == 30 {
				<-time.After(investigationInterval)
			}
			m := e.refused(hostExit{"shop", "a"})
			if e.beginInvestigation(m) {
				after = append(after, refusals)
				e.servedOwnRequest(m)
				e.endInvestigation(m)
			}
		}
		require.Equal(t, []int{3, 6, 12, 24, 30}, after)
	})
}

func TestEvidence_SimultaneousRefusalsBanNothing(t *testing.T) {
	e := newEvidence()
	var inFlight []mark
	for range 100 {
		inFlight = append(inFlight, e.refused(hostExit{"shop", "a"}))
	}
	for _, m := range inFlight {
		require.Equal(t, undecided, e.lost(m))
	}
	require.Equal(t, 2, lossesUntilBan(e, hostExit{"shop", "a"}))
}
