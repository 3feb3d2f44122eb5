package admission

import (
	"sync/atomic"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// Reason is what a request waits for. The package's documentation has the limit and the error of each wait.
type Reason int32

// The reasons, in the order in which a request meets them.
const (
	ForAdmission Reason = iota // a slot and a place
	ForRobots
	ForExit
	ForTurn
	ForRest   // the end of a pause of the exit that has been chosen
	ForIssuer // a certificate that the site has left out
)

// Wait is a wait of a request.
type Wait struct {
	For Reason
	// Cause is why the request has no exit, or why its check against robots.txt has failed. It is nil for other reasons,
	// and while nothing has gone wrong.
	Cause *proxyerr.Error
}

// LackOfExit returns the Cause of a wait for an exit, and otherwise nil.
func (w Wait) LackOfExit() *proxyerr.Error {
	if w.For != ForExit {
		return nil
	}
	return w.Cause
}

// waitRecord is a ticket's latest wait.
type waitRecord struct {
	reason atomic.Int32
	cause  atomic.Pointer[proxyerr.Error]
}

func (w *waitRecord) begin(reason Reason) {
	w.cause.Store(nil)
	w.reason.Store(int32(reason))
}

// BeginWait must precede each wait in the gateway, so that LastWait can name it and runport.Port.WindDown can cut it.
// The wait lasts until the next EndWait or Release. A call before then changes only its reason.
func (t *Ticket) BeginWait(reason Reason) {
	t.latestWait.begin(reason)
	if !t.outlivesClient { // the clients of other runs may need the result
		t.conn.Run.BeginWait(t)
	}
}

// FailWait records the error that has ended the latest wait.
func (t *Ticket) FailWait(err error) { t.latestWait.cause.Store(proxyerr.From(err)) }

// EndWait follows BeginWait.
func (t *Ticket) EndWait() { t.conn.Run.EndWait(t) }

// LastWait returns the wait that is under way, or else the latest one. It is safe for concurrent use.
//
// A lack of exits comes first. It lasts from one attempt to the next, and it can lie inside a wait for robots.txt,
// whose fetch needs an exit too.
func (t *Ticket) LastWait() Wait {
	if lack := t.exitWait.cause.Load(); lack != nil {
		return Wait{For: ForExit, Cause: lack}
	}
	return Wait{For: Reason(t.latestWait.reason.Load()), Cause: t.latestWait.cause.Load()}
}
