package gateway

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/banwatch"
	"github.com/egressfleet/egressfleet/internal/http1"
)

// A denial's body is kept during the retry if it is at most this large, and arrives in this time.
const (
	maxDenialBytes = 128 << 10
	maxDenialTime  = 2 * time.Second
)

// afterDenial handles a response with a ban's status, and returns the response for the client. If the
// request cannot be repeated through another exit, that is the same one.
func (h *plainHandler) afterDenial(req *http.Request, body *requestBody, first *http.Response) *http.Response {
	r := requestOf(req)
	rule := r.site.Rule
	exit := r.ticket.Exit()
	q := r.ticket.Selection().Query
	denial := h.banWatch.Denied(q, exit)
	peers := h.balancer.Begin(denial.Peers)
	if availability, _ := peers.Available(); availability == balancer.None {
		return first
	}
	if rule.RetryBanned && body.replayable {
		detach(first)
		second, err := h.exchange(req, body, peers)
		if err == nil {
			if rule.Serves(second.StatusCode) {
				denial.PeerServed()
			} else if rule.IsBan(second.StatusCode) {
				h.banWatch.Denied(q, r.ticket.Exit()) // it may be banned too, so the next retry prefers another
			}
			return second
		}
		r.ticket.RestoreExit(exit)
	}
	denial.Investigate(req, rule, h.comparisonFetcher(r, req))
	return first
}

// comparisonFetcher returns the function that requests the pages of ban comparisons for r. Their bytes count for r's
// token, so they stop when its budget is spent. Their URLs differ from r's, so robots.txt may disallow them.
func (h *plainHandler) comparisonFetcher(r *request, req *http.Request) banwatch.FetchFunc {
	grant := r.grant
	fetch := h.prober.fetcher(r.site, r.siteRoute(req), grant)
	return func(ctx context.Context, page *http.Request, exit *balancer.Candidate) (status int, ok bool) {
		if h.admission.IsSpent(grant) || !h.robotsAllowOwnPage(r, page, exit) {
			return 0, false
		}
		return fetch(ctx, page, exit)
	}
}

// detach frees the connection of a response that may still be needed. Left open during the retry, it would be a
// second request at the site, which no limit counts. A body that is too large or too slow is dropped.
func detach(resp *http.Response) {
	body := resp.Body
	defer body.Close()
	timeout := time.AfterFunc(maxDenialTime, func() { _ = body.Close() })
	defer timeout.Stop()
	page, err := io.ReadAll(io.LimitReader(body, maxDenialBytes+1))
	if err != nil || len(page) > maxDenialBytes {
		page = nil
		resp.ContentLength = 0
		http1.SetFraming(resp.Header, 0)
		resp.Header.Del("Content-Encoding")
	}
	resp.Body = io.NopCloser(bytes.NewReader(page))
}
