package admission

import (
	"context"
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
)

// ErrWindingDown is the Refusal of a request that was waiting when its run's command was asked to end. Crawlers retry a
// 503, so Scrapy returns the page to the queue that it is about to save.
var ErrWindingDown = &proxyerr.Error{
	Status: http.StatusServiceUnavailable, Result: proxyerr.ResultLimited, Kind: "http_request_denied",
	Details:    "the request was still waiting after its command had been asked to end; send it again in the next run",
	RetryAfter: time.Second,
}

// pauseBeforeRestart begins a wait that lasts until the request's next attempt. In a wind-down, the pause is long
// enough to be cut. Otherwise short pauses and failed attempts could alternate until the command was killed.
func (t *Ticket) pauseBeforeRestart(ctx context.Context, pause time.Duration) error {
	t.BeginWait(ForExit)
	if pause > 0 && t.conn.Run.IsWindingDown() {
		pause += runport.MaxWaitInWindDown
	}
	return sleep.For(ctx, pause)
}

// CutWait implements runport.Waiter.
func (t *Ticket) CutWait() {
	t.refusal.CompareAndSwap(nil, ErrWindingDown)
	t.Cancel()
}

// LackOfExit implements runport.Waiter.
func (t *Ticket) LackOfExit() *proxyerr.Error { return t.LastWait().LackOfExit }
