package gateway

import (
	"net/http"

	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file tells a run what its command has got for each request. The statistics cannot, because they count attempts,
// and by site rather than by host.

// purposeOf returns what a request is for, as far as its head shows that.
func purposeOf(req *http.Request) runlink.Purpose {
	// A browser says Sec-Fetch-Site: none if no page has caused the request. Unless it is a navigation, it is then one of
	// the browser's own, such as a check for updates.
	hasNoPage := req.Header.Get("Sec-Fetch-Site") == "none"
	isUpdateCheck := req.Header.Get("X-Goog-Update-Updater") != "" // which Chromium also sends over plain HTTP
	switch {
	case hasNoPage && req.Header.Get("Sec-Fetch-Mode") != "navigate", isUpdateCheck:
		return runlink.ForBrowser
	case req.Header.Get("Sec-Fetch-Dest") == "script":
		return runlink.ForScript
	case siterule.IsAsset(req):
		return runlink.ForOtherAsset
	case req.Method == http.MethodPost, req.Method == http.MethodPut, req.Method == http.MethodPatch:
		return runlink.ForUpload
	default:
		return runlink.ForPage
	}
}

// countForRun counts the outcome of a request on a run's port. e is nil unless the gateway has answered in place of the
// site.
func countForRun(r *request, e *proxyerr.Error) {
	host := r.host()
	if host == "" || r.purpose == runlink.ForBrowser {
		return
	}
	loss := runlink.Loss{Purpose: r.purpose}
	switch {
	case e == nil && r.opensIntercepted(): // the requests inside it count
		return
	case e == nil && (r.servedBy != nil || r.attempts == 0):
		r.client.Run.CountServed(host)
		return
	case e == nil:
		loss.Cause = runlink.LostToStatus
	case e.Paused && r.failOnPause: // the client will send the request again
		return
	case e.Rule != "":
		loss.Cause = runlink.LostToRule
		loss.Rule = e.Rule
	case e == errPrivateTargetOfRun:
		loss.Cause = runlink.LostAsPrivate
	case e.Result == proxyerr.ResultCanceled && r.purpose == runlink.ForOtherAsset && r.waited < minAbandonedWait:
		return // the browser has left the page, as it usually does before the icon has come
	case e.Result == proxyerr.ResultNoUpstream:
		loss.Cause = runlink.LostWithoutExit
	case r.wasGivenUp(e):
		loss.Cause = causeOfWait(r)
	case e.Result == proxyerr.ResultCanceled && r.opensIntercepted(): // it was opened in advance, and never used
		return
	default:
		loss.Cause = runlink.LostToError
		loss.Unreached = string(e.Unreached)
	}
	r.client.Run.CountLoss(host, loss)
}

// wasGivenUp reports whether the client or the gateway has ended r while that stood in one of the gateway's queues. A
// request that was waiting for a robots.txt does not count, because the site has caused that wait.
func (r *request) wasGivenUp(e *proxyerr.Error) bool {
	hasWaitedTooLong := e.Result == proxyerr.ResultCanceled || e.Result == proxyerr.ResultLimited
	return hasWaitedTooLong && r.wasQueued() && r.robotsError == nil
}

func causeOfWait(r *request) runlink.Cause {
	if !r.isAdmitted {
		return runlink.LostToConnectionLimit
	}
	switch r.ticket.Obstacle() {
	case admission.ByRule:
		return runlink.LostToRate
	case admission.ByAssetRate:
		return runlink.LostToAssetRate
	case admission.ByCrawlDelay:
		return runlink.LostToCrawlDelay
	case admission.ByPause:
		return runlink.LostToPause
	default:
		return runlink.LostWithoutExit
	}
}
