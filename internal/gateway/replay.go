package gateway

import (
	"net/http"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/history"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/relay"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file connects the requests of "egressfleet run --resume" with their history.

// replayedStatus is the Proxy-Status of an answer from disk.
const replayedStatus = proxyerr.ProxyName + "; resumed"

// replay answers a located request from its run's history, if that has the answer.
//
// Such a request is never admitted, because it uses nothing that a limit protects. Nor is it in the fleet's statistics,
// which describe the traffic to sites.
func (h *plainHandler) replay(w http.ResponseWriter, req *http.Request) (isAnswered bool) {
	r := requestOf(req)
	if r.asked == nil || r.client.Run.History == nil || relay.IsUpgrade(req) {
		return false
	}
	if !h.admission.AllowsHosts(r.grant, r.site, r.interceptedHost()) {
		return false
	}
	r.compared = r.forHistory(req)
	saved := r.client.Run.History.Take(r.compared)
	if saved == nil {
		return false
	}
	defer saved.Body.Close()
	r.isSaved = true
	// A long answer takes a while to check. A client that has given up meanwhile lacks its page, as admit will find.
	if req.Context().Err() != nil || r.ticket.ClientLeft() {
		return false
	}

	r.status = saved.StatusCode
	saved.Header["Proxy-Status"] = append(saved.Header["Proxy-Status"], replayedStatus)
	if r.client.RoomWanted() || h.stopping.Load() {
		w.Header().Set("Connection", "close")
	}
	req.ContentLength = 0 // the body has been read
	forwarder := relay.Forwarder{
		Transport:     savedAnswer{saved},
		ResponseEnded: h.replayEnded,
		IdleTimeout:   h.settings.limits().IdleTimeout,
	}
	forwarder.ServeHTTP(w, req)
	return true
}

// forHistory may replace req.Body.
func (r *request) forHistory(req *http.Request) *history.Request {
	body, isKnown := peekBody(req)
	exits := r.name.Selector
	route := []string{r.interceptedHost(), exits.Pool, exits.Namespace, exits.Provider, exits.Region}
	return history.NewRequest(&history.Asked{
		HTTP:        req,
		URL:         urlOf(req),
		Site:        r.destination.Site,
		Route:       strings.Join(route, ","),
		Body:        withoutBoundary(req, body),
		HasLongBody: !isKnown,
		IsNoPage:    r.asked.IsNoPage,
	})
}

// savedAnswer is the transport of a replay.
type savedAnswer struct{ resp *http.Response }

func (s savedAnswer) RoundTrip(*http.Request) (*http.Response, error) { return s.resp, nil }

// replayEnded gives a replayed request its outcome.
func (h *plainHandler) replayEnded(req *http.Request, end relay.End, _ error) {
	r := requestOf(req)
	r.result = proxyerr.ResultOK
	var loss runlink.Loss
	// A gateway that stops closes the connections that it has not admitted, which looks as if their clients had left.
	isCut := end == relay.Broken || (end == relay.ClientLeft && h.stopping.Load())
	if isCut {
		r.result = proxyerr.ResultCanceled
		loss.Miss = runlink.MissedByCut
	} else {
		r.client.Run.CountFromDisk(r.siteName())
	}
	r.client.Run.Record(new(r.resultOf(loss)))
}

// noteIfUnsaved follows the outcome of a request. One that a rule has refused would only be refused again.
func (r *request) noteIfUnsaved(o *outcome) {
	if r.compared != nil && !r.isSaved && o.loss.Miss != runlink.MissedByRule {
		r.client.Run.History.NoteUnsaved(r.compared)
	}
}

// beginSaving copies a site's response to the history, unless its status leaves the page missing.
func (r *request) beginSaving(resp *http.Response) {
	isAnswer := r.answer.outcome == sitestats.OK && resp.StatusCode != http.StatusRequestTimeout
	if r.compared != nil && isAnswer {
		r.saving = r.client.Run.History.Save(r.compared, resp)
	}
}
