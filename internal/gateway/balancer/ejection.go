package balancer

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// failureThreshold is the number of failures in a row after which an upstream is avoided for a site,
// and the number of sites that it must fail in a row to be ejected. It is also the number of
// ejections in quick succession after which an upstream must wait for its backoff.
const failureThreshold = 3

// sitesConfirmation is how long an upstream must reach no site before its sticky ids leave.
const sitesConfirmation = time.Minute

// ejection is one period in which an upstream is out of rotation for every site.
//
// A failure alone does not show that the upstream is worse than the others: the gateway's own network
// or the whole provider may be down. When such an outage ends, some upstream is the first to serve a
// request. If the other ejections were believed, it would get all traffic until their backoffs ended,
// and every sticky id for good. So an ejection starts unconfirmed. The first request that another
// upstream serves instead starts a check at once, whatever the backoff. Only if that check fails is
// the ejection confirmed, and only then do sticky ids stay away. An outage of a group voids earlier
// checks for that group; see outageCount.
type ejection struct {
	// unreachable is set if the upstream itself did not respond, which a ping can test. Other
	// ejections are tested with a request to a site.
	unreachable bool
	timedOut    bool // trying it again may cost a client that timeout
	// sites are those that the upstream failed, if that is why it was ejected. They may all block its
	// address, so failing them again confirms nothing. Other sites may just be unreliable, so they
	// confirm it only once it has failed its checks for sitesConfirmation.
	sites  []string
	start  time.Time
	reason string // for people

	// failure is that of the latest attempt or ping. It is never nil if unreachable is set.
	failure    atomic.Pointer[proxyerr.Error]
	lastFailed timing.Stamp // an attempt

	// checked and confirmed are one more than the outageCount at the start of the latest failed check,
	// or zero.
	checked, confirmed atomic.Uint64
}

// outageCount is a logical clock. It advances whenever a request finds its whole group ejected, and
// orders such outages against checks.
type outageCount uint64

func (e *ejection) checkedSince(outage outageCount) bool {
	return outageCount(e.checked.Load()) > outage
}

// confirmedSince is false for a nil ejection.
func (e *ejection) confirmedSince(outage outageCount) bool {
	return e != nil && outageCount(e.confirmed.Load()) > outage
}

// recordFailedCheck notes that the upstream failed a check that began after another upstream had
// reached site.
func (e *ejection) recordFailedCheck(start outageCount, site string) {
	e.checked.Store(uint64(start) + 1)
	keepsFailingOthers := !slices.Contains(e.sites, site) && time.Since(e.start) >= sitesConfirmation
	if e.sites == nil || keepsFailingOthers {
		e.confirmed.Store(uint64(start) + 1)
	}
}

// eject takes m out of this gateway's rotation, and asks the fleet to check it. It reports false if m
// was already ejected.
func (b *Balancer) eject(m *Candidate, e *ejection, reason string) bool {
	b.probes.add(m)
	e.reason = reason
	delay, ok := m.eject(e, b.outageCount())
	if ok {
		b.opts.Ejections.Inc()
		b.opts.Logger.Warn("ejected an upstream", slog.String("exit", m.Name), slog.String("address", m.Addr),
			slog.String("error", reason), slog.Duration("backoff", delay))
	}
	return ok
}

// ejectFor ejects m for a failure that is its own fault.
func (b *Balancer) ejectFor(m *Candidate, failure *proxyerr.Error) bool {
	if current := m.ejection.Load(); current != nil && current.unreachable == isUnreachable(failure) {
		current.noteFailure(failure)
	}
	e := &ejection{unreachable: isUnreachable(failure), timedOut: failure.IsTimeout()}
	e.noteFailure(failure)
	return b.eject(m, e, failure.Details)
}

func (e *ejection) noteFailure(failure *proxyerr.Error) {
	e.failure.Store(failure)
	e.lastFailed.Touch()
}

// isUnreachable reports whether a failure means that the upstream itself did not respond.
func isUnreachable(failure *proxyerr.Error) bool {
	return failure.Fault == proxyerr.FaultUpstream && !failure.LoginRefused && failure != upstream.ErrNoLogin
}

// eject reports false if u is already ejected, so that concurrent failures count once.
func (u *proxyHealth) eject(e *ejection, now outageCount) (delay time.Duration, ok bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.IsEjected() {
		return 0, false
	}
	e.start = time.Now()
	if relapse := u.backoff.start(); !relapse {
		u.ejections = 0
	}
	// An upstream that passes each check and fails the next request would otherwise never be out.
	u.ejections++
	if u.ejections >= failureThreshold {
		e.recordFailedCheck(now, "")
	}
	u.ejection.Store(e)
	return u.backoff.delay, true
}

// resetBackoff makes a check due, and starts the doubling again.
func (u *proxyHealth) resetBackoff() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.backoff = backoff{}
}

func (u *proxyHealth) backoffDue() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.backoff.due()
}

// endCheck readmits u, or makes it wait longer. It does nothing if e has ended meanwhile.
func (u *proxyHealth) endCheck(e *ejection, passed bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case u.ejection.Load() != e:
	case passed:
		u.ejection.Store(nil)
	case u.backoff.due():
		u.backoff.extend()
	}
}
