package gateway

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

// This file keeps track of a request's attempts, which the statistics count one by one. One that fails is counted at
// once. One that the site answers is counted with the request's outcome, because its body may still fail. So is one
// that has ended the request without a response, because its exit may turn out to be gone.

// attempt is one entry of the statistics. The zero attempt is none.
type attempt struct {
	exit    *balancer.Candidate // nil for a request that has got none
	failure string
	status  int           // of the site's response
	latency time.Duration // until that began, or the tunnel opened
	outcome sitestats.Outcome
	// isServerError is as in sitestats.Sample.
	isServerError bool
	// wasCountedOK is set for the failure of a tunnel that was counted as a success when it opened.
	wasCountedOK bool
}

func attemptThrough(exit *balancer.Candidate, failure string) v1.Attempt {
	attempt := v1.Attempt{Exit: exit.ExitID, Error: failure}
	if exit.Resource != nil {
		attempt.Proxy = exit.Name
	}
	return attempt
}

// noteFailure lists r's latest attempt as failed.
func (r *request) noteFailure(phrase string) {
	r.servedBy = nil
	r.failures = append(r.failures, attemptThrough(r.ticket.Exit(), phrase))
}

func (r *request) hasFailedWith(phrase string) bool {
	return slices.ContainsFunc(r.failures, func(a v1.Attempt) bool { return a.Error == phrase })
}

// describeStatus says who has answered r with a status. Over plain HTTP, an exit that gets no response from the site
// answers 502 or 504 itself, and that often looks like the site's response.
func (r *request) describeStatus(status int) string {
	if admission.IsProxyStatus(status) && !r.overTLS() {
		return "the site or the exit answered " + strconv.Itoa(status)
	}
	return "the site answered " + strconv.Itoa(status)
}

// noteResponse records that the site has answered r's latest attempt.
func (rec *recorder) noteResponse(r *request, resp *http.Response, latency time.Duration) {
	rec.countSuperseded(r)

	a := attempt{
		exit: r.ticket.Exit(), outcome: outcomeOfResponse(r.site.Rule, resp), status: resp.StatusCode, latency: latency,
	}
	if r.mayBeExitsError {
		a.outcome = sitestats.SiteError
	}
	a.isServerError = a.outcome == sitestats.RateLimited && admission.IsBareServerError(resp)
	if a.outcome != sitestats.OK {
		a.failure = r.describeStatus(resp.StatusCode)
		r.noteFailure(a.failure)
	}
	r.isCounted = true
	r.answer = a
}

func (r *request) takeAnswer() attempt {
	answer := r.answer
	r.answer = attempt{}
	return answer
}

// countSuperseded counts a response that the client will not get, if r has one.
func (rec *recorder) countSuperseded(r *request) { rec.countAttempt(r, r.takeAnswer()) }

// noteAbandoned records an attempt that outlasted its client. The gateway waits for a response for as long as the
// client does, so this is the only sign of a site that hangs.
func (r *request) noteAbandoned(waited time.Duration) {
	r.noteFailure("the client gave up after " + waited.Round(time.Second).String() + " without a response")
	r.finalFailure = r.takeFailure(sitestats.SiteError)
}

// takeFailure returns the attempt that noteFailure has just listed. The caller must see that it is counted.
func (r *request) takeFailure(outcome sitestats.Outcome) attempt {
	if r.isOwn { // the request that waits for the file counts instead, and only once
		return attempt{}
	}
	r.isCounted = true
	return attempt{exit: r.ticket.Exit(), outcome: outcome, failure: r.failures[len(r.failures)-1].Error}
}

func (rec *recorder) countAttempt(r *request, a attempt) {
	if a.outcome == sitestats.NoOutcome {
		return
	}
	rec.addSample(r, a.exit, &sitestats.Sample{
		Outcome: a.outcome, Error: a.failure, Status: a.status, Latency: a.latency,
		IsServerError: a.isServerError, Reported: a.wasCountedOK,
	})
}
