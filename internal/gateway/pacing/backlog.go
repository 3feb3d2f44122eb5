package pacing

import (
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// This file keeps a site's turns from going to requests that are about to be given up.
//
// If a client sends more at once than the site serves within the client's timeout, its oldest request always has the
// least time left, and the site would answer it in vain. So the turn goes to the oldest request that still has time for
// a response. No client states its timeout, but it shows in the age at which requests are given up.
//
// Serving the newest request would need no such knowledge. But one worker would then get all the turns, while each of
// the others lost a page with every timeout. Nor is a request failed early, since its worker would only lose the next
// page sooner.

const (
	// A client has a timeout if most of its latest give-ups, and at least minGiveUps, have come at about the same age.
	minGiveUps  = 3
	keptGiveUps = 9
	// timeoutSlack is how much those ages may differ. Some departures are noticed only once a second.
	timeoutSlack = time.Second
	// minTimeout tells a timeout from a client that no longer wants the response.
	minTimeout = 500 * time.Millisecond
	// minLeaveAfterTurn tells a client that has left after its turn from one whose leaving has crossed that turn.
	minLeaveAfterTurn = 10 * time.Millisecond

	keptResponses = 20
	keptTurns     = 50

	// How long an empty backlog is kept. A broad crawl has one for each site, but few of them show a timeout.
	idleBacklogLife      = 10 * time.Second
	confirmedBacklogLife = 10 * time.Minute
)

// backlog is what the queue has learnt about one client's requests under the same limits. It outlives their share,
// because all of a client's workers can time out at once. The Pacer's lock guards it.
type backlog struct {
	waiting   int
	totals    waitTotals
	updatedAt time.Time // of totals

	// Each list has its oldest entry first.
	atTurns   []waitTotals    // totals, as it was at each of the latest turns
	responses []time.Duration // from a turn to the end of its response
	giveUps   []time.Duration // the ages of the requests; 0 for one that has outlived the timeout instead

	timeout  time.Duration // 0 if the client has shown none
	outlived time.Duration // the age from which a request evidently does not have that timeout
	learntAt time.Time
	// wastedAtAge is the age of the latest request that was given up after its turn.
	wastedAtAge time.Duration
	// isConfirmed is set once the timeout has shown on a second occasion. A browser that leaves a page also gives up many
	// requests of one age, but only once.
	isConfirmed bool
	isReported  bool

	// These follow from responses, once there is a timeout.
	usualResponse time.Duration
	reserve       time.Duration // what a request must have left of the timeout
}

// waitTotals leaves out the site's pauses, which say nothing about how many requests fit. Only differences matter.
type waitTotals struct {
	busy   time.Duration // for which any request has waited
	waited time.Duration // by all requests together
}

// Overload describes a client that sends more at once than its site serves within the client's timeout.
type Overload struct {
	// FittingRequests is how many requests at once would fit that timeout. It is 0 if even one would not.
	FittingRequests int
	// FittingTimeout would fit as many as the client sends.
	FittingTimeout time.Duration
}

// NoteGiveUp records that the client of r has left after waiting for some time. It returns an Overload when one has
// just become certain, and otherwise nil.
func (p *Pacer) NoteGiveUp(r Request, age time.Duration) *Overload {
	if age < minTimeout {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.backlogOf(p.newTurn(r).party(r.Client), true)
	b.addGiveUp(age)
	if b.isReported || !b.isConfirmed || !b.isOverfull() {
		return nil
	}

	b.isReported = true
	perTurn := b.perTurn()
	usable := (b.timeout - b.reserve) * 4 / 5 // under a concurrency, the pace varies with the responses
	fitting := int(usable / perTurn.busy)
	// A new tunnel can wait twice the average, because the requests in open tunnels get every other turn. A generous
	// timeout costs nothing, so that allows for twice the wait in any case.
	if r.Kind != PlainRequest {
		fitting = (fitting + 1) / 2
	}
	return &Overload{FittingRequests: fitting, FittingTimeout: 2*perTurn.waited + b.reserve}
}

// backlogOf returns nil if a party has no backlog and create is false. It needs the lock.
func (p *Pacer) backlogOf(owner party, create bool) *backlog {
	owner.inTunnel = false // a client that gives up inside a tunnel goes on with a new one
	if b := p.backlogs.get(owner); b != nil && time.Now().Before(b.expiresAt()) {
		return b
	}
	if !create {
		return nil
	}
	b := &backlog{updatedAt: time.Now()}
	p.backlogs.set(owner, b)
	return b
}

func (b *backlog) expiresAt() time.Time {
	switch {
	case b.waiting > 0:
		return time.Now().Add(idleBacklogLife)
	case b.isConfirmed:
		return b.updatedAt.Add(confirmedBacklogLife)
	default:
		return b.updatedAt.Add(idleBacklogLife)
	}
}

// countWaiting takes 1 for a request that begins to wait, or -1 for one that stops.
func (b *backlog) countWaiting(change int, pausedUntil time.Time) {
	now := time.Now()
	elapsed := now.Sub(timing.Latest(b.updatedAt, pausedUntil))
	if elapsed > 0 && b.waiting > 0 {
		b.totals.busy += elapsed
		b.totals.waited += elapsed * time.Duration(b.waiting)
	}
	b.updatedAt = now
	b.waiting += change
}

// addTurn records a turn that a request of some age has taken with its client still there.
func (b *backlog) addTurn(age time.Duration) {
	b.atTurns = keepLatest(b.atTurns, b.totals, keptTurns)
	if b.timeout > 0 && age >= b.outlived {
		b.addGiveUp(0)
	}
}

// withdrawTurn undoes the count of a turn whose client has got no response.
func (b *backlog) withdrawTurn() {
	if len(b.atTurns) > 0 {
		b.atTurns = b.atTurns[:len(b.atTurns)-1]
	}
}

// perTurn returns the averages over the latest turns. By Little's law, waited is how long each request would wait if
// none were given up.
func (b *backlog) perTurn() waitTotals {
	turns := len(b.atTurns) - 1
	if turns < 1 {
		return waitTotals{}
	}
	first, last := b.atTurns[0], b.atTurns[turns]
	return waitTotals{
		busy:   (last.busy - first.busy) / time.Duration(turns),
		waited: (last.waited - first.waited) / time.Duration(turns),
	}
}

// isOverfull reports whether some requests will time out in any order. Without this condition, a client that had
// timed out only during a pause could go on losing the requests that were passed over.
func (b *backlog) isOverfull() bool {
	if b.timeout == 0 {
		return false
	}
	perTurn := b.perTurn()
	return perTurn.busy > 0 && perTurn.waited+b.usualResponse > b.timeout
}

func (b *backlog) addGiveUp(age time.Duration) {
	b.giveUps = keepLatest(b.giveUps, age, keptGiveUps)
	sorted := slices.Sorted(slices.Values(b.giveUps))
	median := sorted[len(sorted)/2]
	differs := func(other time.Duration) bool { return other == 0 || (other-median).Abs() > timeoutSlack }
	alike := slices.DeleteFunc(sorted, differs)
	if len(alike) < minGiveUps || 2*len(alike) <= len(b.giveUps) {
		b.timeout = 0
		b.isConfirmed = false
		return
	}

	isNew := b.timeout == 0 || (alike[0]-b.timeout).Abs() > timeoutSlack
	if isNew {
		b.learntAt = time.Now()
		b.isConfirmed = false
	}
	b.timeout = alike[0]
	b.outlived = median + timeoutSlack
	if !differs(age) && time.Since(b.learntAt) > b.timeout/2 {
		b.isConfirmed = true
	}
	b.updateReserve()
}

func (b *backlog) addResponse(took time.Duration) {
	b.responses = keepLatest(b.responses, took, keptResponses)
	if b.timeout > 0 {
		b.updateReserve()
	}
}

// addWaste is addResponse for a turn whose client has left before the response. Under a concurrency, each such turn
// makes room for the next at once, so they must not pass for quick responses or for the site's pace.
func (b *backlog) addWaste(took time.Duration) {
	b.withdrawTurn()
	// The time counts all the same, as part of the previous turn. Otherwise the averages would stand still while every
	// turn is wasted, and a queue that has just become overfull would never be known to be.
	if turns := len(b.atTurns); turns > 1 {
		b.atTurns[turns-1] = b.totals
	}
	if took >= b.reserve {
		b.addResponse(took)
	}
}

// updateReserve allows for nine responses in ten, and a quarter more. A response that its client cuts off seems to take
// just the time that was left for it, so without that quarter the reserve could not follow a site that slows down.
func (b *backlog) updateReserve() {
	sorted := slices.Sorted(slices.Values(b.responses))
	inTime, _ := slices.BinarySearch(sorted, b.timeout) // the others were downloads or idle tunnels
	if inTime == 0 {
		b.usualResponse = 0
		b.reserve = 0
		return
	}
	b.usualResponse = sorted[inTime/2]
	// A request needs a quarter more time than nine in ten of the latest responses have taken.
	slow := sorted[inTime*9/10]
	b.reserve = min(slow+slow/4, b.timeout*9/10) // a new request must always qualify
}

// timeoutOutlastsTurn reports whether the timeout goes on running after a request's turn, as one for the whole request
// does. A client shows that by leaving at the usual age, although its request has been sent.
func (b *backlog) timeoutOutlastsTurn() bool {
	return b.wastedAtAge >= b.timeout-timeoutSlack && b.wastedAtAge <= b.outlived
}

// passOverFor returns for how long a request of some age should get no turn, or 0. Its client will have left by then.
// If not, the request is first in line again, so a wrong guess starves nothing.
func (b *backlog) passOverFor(age time.Duration) time.Duration {
	if age <= b.timeout-b.reserve || !b.isOverfull() {
		return 0
	}
	return max(b.outlived-age, 0)
}

// keepLatest appends a value, and drops the oldest one if the list would be longer than limit.
func keepLatest[T any](list []T, value T, limit int) []T {
	if len(list) == limit {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, value)
}
