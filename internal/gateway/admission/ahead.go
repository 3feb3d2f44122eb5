package admission

import (
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/http1/h1server"
)

// This file keeps the wait for a site's limits from using up the client's timeout.
//
// The timeout of requests, httpx, wget and many others limits each read, and not the whole request. So a request that
// waits gets the first bytes of its response, one at a time. That does nothing for a timeout of the whole request, in
// HTTP/2 or in a relayed tunnel; overload.go is for those.

// aheadSilences has the silence after which a waiting request gets each byte. The last byte is kept for its turn.
//
// There are few bytes and no client states its timeout, so the short timeouts come first. The Review that sends a byte
// runs once a second, which makes the silences 4, 8 and 28 seconds. A timeout of 5 seconds then lasts for a wait of 17,
// one of 10 for 46, and one of 30 for the two minutes of the default SiteWait.
var aheadSilences = [h1server.MaxAhead - 1]time.Duration{
	3500 * time.Millisecond, 3500 * time.Millisecond, 3500 * time.Millisecond,
	7500 * time.Millisecond, 7500 * time.Millisecond, 7500 * time.Millisecond,
	27500 * time.Millisecond, 27500 * time.Millisecond,
}

// minSilenceAtTurn is the silence after which a request gets a byte with its turn, so that the site has the client's
// whole timeout. A crawler that sends one request at a time at the default rate waits less, and gets none.
const minSilenceAtTurn = 2 * time.Second

// aheadRecord is what a ticket's client has been sent.
type aheadRecord struct {
	client h1server.AheadSender // nil if it can be sent nothing

	mu     sync.Mutex
	sent   int
	sentAt time.Duration // the request's age at the latest byte
}

// KeepWaiting makes the ticket send client the start of its response, if the request must wait. Call it before Admit.
func (t *Ticket) KeepWaiting(client h1server.AheadSender) {
	if client.CanSendAhead() {
		t.ahead.client = client
	}
}

// sendAheadInWait is part of each Review.
func (t *Ticket) sendAheadInWait() {
	a := &t.ahead
	if a.client == nil || !t.latestWait.isHeld() {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sent < len(aheadSilences) {
		a.sendAfter(aheadSilences[a.sent], time.Since(t.created))
	}
}

// sendAheadAtTurn follows the last wait before an attempt.
func (t *Ticket) sendAheadAtTurn() {
	a := &t.ahead
	if a.client == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sendAfter(minSilenceAtTurn, time.Since(t.created))
}

// sendAfter sends a byte if the client has had none for the given silence. It needs the lock.
func (a *aheadRecord) sendAfter(silence, age time.Duration) {
	if age-a.sentAt < silence {
		return
	}
	a.client.SendAhead()
	a.sent++
	a.sentAt = age
}
