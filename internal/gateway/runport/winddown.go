package runport

import (
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file shortens the waits of a run whose command has been asked to end. A crawler such as Scrapy saves its state
// only once all its requests are answered, which can take minutes in a site's queue. It would be killed before that.
//
// A request whose wait is cut gets a 503, and is not sent. Inside a tunnel that is not intercepted, the gateway cannot
// answer, so it closes the tunnel instead. Requests that have been sent finish as usual.

const (
	// MaxWaitInWindDown is enough for a last upload to a new host, which waits for robots.txt and then for one turn. It
	// also lets the 16 requests of a default Scrapy end within a minute, even if they come one after another.
	MaxWaitInWindDown = 3 * time.Second
	// maxLateWaits is how many waits that have begun during a wind-down are cut. A command that sends more requests has
	// survived its signal and is crawling on, and quick errors would make it use up its whole queue.
	maxLateWaits = 32
)

// Waiter is a request that waits in the gateway.
type Waiter interface {
	// CutWait ends the request. It must neither block nor call the Port.
	CutWait()
	// LackOfExit returns nil unless the request waits for a working exit. It must neither block nor call the Port.
	LackOfExit() *proxyerr.Error
}

// waits has the waiting requests of a run.
type waits struct {
	mu       sync.Mutex
	timers   map[Waiter]*time.Timer // a timer is nil unless the wait is going to be cut
	windDown runlink.WindDown
	lateCuts int
}

// WindDown limits the present and future waits of the run's requests.
func (p *Port) WindDown(order runlink.WindDown) {
	w := &p.waits
	w.mu.Lock()
	defer w.mu.Unlock()
	w.windDown = order
	w.lateCuts = 0
	for waiter, timer := range w.timers {
		if timer == nil {
			w.cutLater(waiter, false)
		}
	}
}

// IsWindingDown reports whether waits are being cut. It is false if p is nil.
func (p *Port) IsWindingDown() bool {
	if p == nil {
		return false
	}
	p.waits.mu.Lock()
	defer p.waits.mu.Unlock()
	return p.waits.isWindingDown()
}

// BeginWait records that a request is waiting, unless it was already. Like EndWait, it does nothing if p is nil.
func (p *Port) BeginWait(waiter Waiter) {
	if p == nil {
		return
	}
	w := &p.waits
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, isWaiting := w.timers[waiter]; isWaiting {
		return
	}

	if w.timers == nil {
		w.timers = map[Waiter]*time.Timer{}
	}
	w.timers[waiter] = nil
	if w.isWindingDown() {
		w.cutLater(waiter, true)
	}
}

// EndWait undoes BeginWait, if that was called. CutWait is not called after it has returned.
func (p *Port) EndWait(waiter Waiter) {
	if p == nil {
		return
	}
	w := &p.waits
	w.mu.Lock()
	defer w.mu.Unlock()
	if timer := w.timers[waiter]; timer != nil {
		timer.Stop()
	}
	delete(w.timers, waiter)
}

// lackOfExit returns why one of the waiting requests has no exit, or "".
func (w *waits) lackOfExit() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for waiter := range w.timers {
		if lack := waiter.LackOfExit(); lack != nil {
			return lack.Phrase()
		}
	}
	return ""
}

// isWindingDown needs the lock, as does cutLater.
func (w *waits) isWindingDown() bool {
	crawlsOn := !w.windDown.EndsInKill && w.lateCuts >= maxLateWaits
	return w.windDown.IsInForce() && !crawlsOn
}

func (w *waits) cutLater(waiter Waiter, isLate bool) {
	var timer *time.Timer
	timer = time.AfterFunc(MaxWaitInWindDown, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.timers[waiter] != timer { // the wait has just ended
			return
		}
		w.timers[waiter] = nil
		if !w.isWindingDown() {
			return
		}
		if isLate {
			w.lateCuts++
		}
		waiter.CutWait()
	})
	w.timers[waiter] = timer
}
