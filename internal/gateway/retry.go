package gateway

import "github.com/egressfleet/egressfleet/internal/gateway/proxyerr"

// This file decides what follows a failed attempt. failover.go carries that out.

// failedAttempt is what is known once the balancer has recorded a failure.
type failedAttempt struct {
	failure     *proxyerr.Error
	isCommitted bool // see request.committed
	mayRetry    bool // the request has an attempt left
	hasUntried  bool // the request may use an exit that it has not tried
}

// nextStep is what follows a failedAttempt.
type nextStep struct {
	triesAnotherExit bool // or else the request fails
	refundsTurn      bool // the attempt does not count towards the site's rate
}

func stepAfter(a failedAttempt) nextStep {
	triesAnotherExit := a.mayRetry && !a.isCommitted
	// The attempts at a host that is down share one turn, or it would take the crawler three times as long as without the
	// gateway. None of them has sent a request, and the last one keeps the turn.
	passesTurnOn := triesAnotherExit && a.hasUntried && a.failure.Unreached != ""
	return nextStep{triesAnotherExit: triesAnotherExit, refundsTurn: passesTurnOn || hasMissedSite(a.failure)}
}

// hasMissedSite reports whether an attempt has failed before its exit has tried to reach the site.
//
// A name that is not found keeps its turn, although the site has seen nothing. Name servers fail for a minute at a
// time, and unpaced errors would use up a crawler's whole queue meanwhile.
func hasMissedSite(failure *proxyerr.Error) bool {
	if failure.Unreached == proxyerr.ForbiddenPort {
		return true
	}
	return failure.Fault == proxyerr.FaultUpstream && !failure.IsTimeout()
}

// failureToReport returns the failure of an attempt through an exit, or the earlier one. What a working exit has found
// out about the site says more than a later exit that is down, or that forbids the port.
func failureToReport(earlier proxyerr.Error, failure *proxyerr.Error, exitName string) proxyerr.Error {
	hasTriedSite := earlier.Fault == proxyerr.FaultTarget && !earlier.IsRefusal()
	if hasTriedSite && failure.Unreached == proxyerr.ForbiddenPort {
		return earlier
	}
	if earlier.Unreached != "" && failure.Fault == proxyerr.FaultUpstream {
		return earlier
	}
	report := *failure
	report.NextHop = exitName
	return report
}
