package gateway

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

func TestStepAfter_RefundsOnlyTurnsThatFailAtTheExitOrPassOn(t *testing.T) {
	t.Parallel()
	var (
		deadExit      = &proxyerr.Error{Fault: proxyerr.FaultUpstream, Status: http.StatusBadGateway}
		silentExit    = &proxyerr.Error{Fault: proxyerr.FaultUpstream, Status: http.StatusGatewayTimeout}
		hungUp        = &proxyerr.Error{Fault: proxyerr.FaultUnclear, Status: http.StatusBadGateway}
		deadHost      = &proxyerr.Error{Fault: proxyerr.FaultTarget, Unreached: proxyerr.ConnectionRefused}
		unknownName   = &proxyerr.Error{Fault: proxyerr.FaultTarget, Unreached: proxyerr.UnknownName}
		forbiddenPort = &proxyerr.Error{Fault: proxyerr.FaultTarget, Unreached: proxyerr.ForbiddenPort}

		retry          = nextStep{triesAnotherExit: true}
		retryAndRefund = nextStep{triesAnotherExit: true, refundsTurn: true}
		fail           = nextStep{}
		failAndRefund  = nextStep{refundsTurn: true}
	)
	// The columns are the states of the request.
	rows := map[string]struct {
		failure                                         *proxyerr.Error
		withUntried, allTried, noAttemptLeft, committed nextStep
	}{
		"a dead exit":                  {deadExit, retryAndRefund, retryAndRefund, failAndRefund, failAndRefund},
		"an exit that times out":       {silentExit, retry, retry, fail, fail},
		"a hang-up of exit or site":    {hungUp, retry, retry, fail, fail},
		"a host that is down":          {deadHost, retryAndRefund, retry, fail, fail},
		"a name that does not exist":   {unknownName, retryAndRefund, retry, fail, fail},
		"a port that the exit forbids": {forbiddenPort, retryAndRefund, retryAndRefund, failAndRefund, failAndRefund},
	}
	for name, row := range rows {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := row.failure
			require.Equal(t, row.withUntried, stepAfter(failedAttempt{failure: f, mayRetry: true, hasUntried: true}))
			require.Equal(t, row.allTried, stepAfter(failedAttempt{failure: f, mayRetry: true}))
			require.Equal(t, row.noAttemptLeft, stepAfter(failedAttempt{failure: f, hasUntried: true}))
			cannotRepeat := failedAttempt{failure: f, isCommitted: true, mayRetry: true, hasUntried: true}
			require.Equal(t, row.committed, stepAfter(cannotRepeat))
		})
	}
}
