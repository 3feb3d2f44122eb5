package runner

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// This file ends a run whose exits stay dead. The gateway holds each request for a while, so that a short outage costs
// no page. A crawler would therefore take days to give up all its URLs, and its VMs would be billed meanwhile.

var (
	// deadExitsLimit leaves a Pool the time to replace its members, or to move to another provider.
	deadExitsLimit = 60 * minute
	// longestSilence caps what a gap between two failing requests adds to an outage. A crawler that backs off still
	// reaches the limit, but two short outages with hours of other work between them do not.
	longestSilence    = 5 * minute
	exitWatchInterval = minute
)

// exitWatch measures how long the command's requests have found no working exit. It is safe for concurrent use.
type exitWatch struct {
	mu     sync.Mutex
	outage outage
}

// outage is a time without a working exit. The zero outage is none.
type outage struct {
	length   time.Duration
	lastSeen time.Time
	reason   string // as of lastSeen
}

// noteLack records that a request has no working exit.
func (w *exitWatch) noteLack(reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	o := &w.outage
	if !o.lastSeen.IsZero() {
		o.length += min(time.Since(o.lastSeen), longestSilence)
	}
	o.lastSeen = time.Now()
	o.reason = reason
}

// reset makes the next lack the start of a new outage.
func (w *exitWatch) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.outage = outage{}
}

func (w *exitWatch) current() outage {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.outage
}

// awaitDeath returns an error once an outage has reached deadExitsLimit, and nil when ctx is done.
//
// The outage starts again whenever this machine has been offline or asleep. The exits may be well then, and a run that
// ended could neither delete its instances nor tell its owner.
func (w *exitWatch) awaitDeath(ctx context.Context, isOnline func(context.Context) bool) error {
	for {
		before := time.Now().Round(0) // by the wall clock, because the monotonic one stops while the machine sleeps
		if err := sleep.For(ctx, exitWatchInterval); err != nil {
			return nil
		}
		if hasSlept := time.Since(before) > longestSilence; hasSlept {
			w.reset()
		}

		if isCurrent := time.Since(w.current().lastSeen) <= longestSilence; !isCurrent {
			continue
		}
		if !isOnline(ctx) {
			w.reset()
		}
		if o := w.current(); o.length >= deadExitsLimit {
			return fmt.Errorf("the command's requests have found no working exit for an hour: %s; "+
				`to find out why, run "egressfleet doctor --create"`, terminal.Clean(o.reason))
		}
	}
}
