package admission

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
)

// hangUpCheckAfter is the age from which a request is checked for a client that has left. A younger one is sent
// without the check, which takes a system call.
const hangUpCheckAfter = 50 * time.Millisecond

// Request is what the Controller knows of an authenticated request.
type Request struct {
	Grant *access.Grant
	Site  *Site
	// Tunnel is set for a tunnel that is relayed, rather than intercepted.
	Tunnel bool
	// InterceptedHost is the target of an intercepted tunnel, for the tunnel itself and each request inside.
	InterceptedHost string
	// Asset is the result of siterule.IsAsset.
	Asset bool
	// Path is that of an HTTP request's URL.
	Path string
	// Page is the hash of the URL of a run's GET, and otherwise 0.
	Page uint64
	// ClientKind is set for an HTTP request of a run.
	ClientKind runport.ClientKind
	// FailOnPause is set if the client has other work, and would rather be told of a pause than wait for its end.
	FailOnPause bool
	// OnReview is called in each Review until the ticket is released. It must not block.
	OnReview func()
}

// Ticket is everything that one request waits for and holds. Cancel, Exit, Selection and ClientLeft are safe
// for concurrent use, and the other methods belong to the goroutine that serves the request.
type Ticket struct {
	controller *Controller
	conn       *clientconn.Conn
	created    time.Time
	canceler   canceler
	request    Request

	// The Controller's lock guards these.
	slot    *slot
	started chan struct{} // closed when a queued request may run

	turn      *pacing.Turn // of the current attempt
	selection atomic.Pointer[balancer.Selection]
	exit      atomic.Pointer[balancer.Candidate]
	refusal   atomic.Pointer[proxyerr.Error] // set before a rule or CutWait cancels the request

	latestWait waitRecord
	exitWait   exitWait
	ahead      aheadRecord
	// choosing is set during Next, when exit is that of an attempt which is over.
	choosing atomic.Bool
	// upgraded is set once the site has switched protocols.
	upgraded atomic.Bool
	// waitsToSend is set while the client's request has arrived, and waits to be sent.
	waitsToSend atomic.Bool
	// leftUnnoticed is set if only a check has found that the client has left. clientSeenAfter is the time.Duration from
	// created to the last check that found it waiting.
	leftUnnoticed   atomic.Bool
	clientSeenAfter atomic.Int64
	// arrivedInTunnel is when the latest request in an open tunnel began to wait.
	arrivedInTunnel time.Time
	// failOnPause is Request.FailOnPause, except from a tunnel's opening until its first request has gone. Inside a
	// tunnel, failing means closing it, and HTTP clients repeat a request after that only on a used connection.
	failOnPause bool
	// hasRested is set once a pause has held the request back outside the queue for turns; see NoteRest.
	hasRested bool
	// heldByBuiltInRate is set from a wait under that rate until TakeHeldByBuiltInRate.
	heldByBuiltInRate atomic.Bool
	// worker is nil except between beginWork and endWork.
	worker *runport.Worker
	// outlivesClient is set by NewOwnTicket.
	outlivesClient bool
}

// NewTicket returns a ticket that holds nothing yet, and the context that its Cancel ends. The caller must
// release it.
func (c *Controller) NewTicket(ctx context.Context, conn *clientconn.Conn) (context.Context, *Ticket) {
	ctx, cancel := context.WithCancel(ctx)
	return ctx, &Ticket{controller: c, conn: conn, created: time.Now(), canceler: canceler{action: cancel}}
}

// Admit waits until the request is within the limits of its token and of the gateway, unless a rule refuses it.
func (t *Ticket) Admit(ctx context.Context, r Request) error {
	t.request = r
	t.failOnPause = r.FailOnPause
	t.beginWork()
	t.BeginWait(ForAdmission)
	defer t.EndWait()
	if err := t.checkArrival(ctx); err != nil {
		return err
	}
	if err := t.controller.acquireSlot(ctx, t); err != nil {
		return err
	}
	return t.controller.awaitPlace(ctx, t)
}

// Release ends the request, and returns all that it holds.
func (t *Ticket) Release() {
	t.Cancel()
	t.EndWait()            // a tunnel can close during Gate.Delay
	if !t.request.Tunnel { // whose Gate measures its responses
		t.turn.NoteResponseEnd(time.Now())
	}
	t.endTurn()
	t.endWork()
	c := t.controller
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.tickets, t)
	if t.slot == nil {
		return
	}
	c.leave(t)
	if t.request.Tunnel { // any other connection keeps its slot until it closes
		c.freeSlot(t.slot)
	}
}

// Cancel makes the request end soon. It does not block.
func (t *Ticket) Cancel() { t.canceler.cancel() }

// OnCancel replaces what Cancel does, and returns the previous action. action must not block. If Cancel has been
// called, it runs at once.
func (t *Ticket) OnCancel(action func()) (previous func()) { return t.canceler.onCancel(action) }

// Exit returns the upstream of the latest attempt, or nil.
func (t *Ticket) Exit() *balancer.Candidate { return t.exit.Load() }

// RestoreExit returns to the upstream of an earlier attempt, whose response the client gets after all.
func (t *Ticket) RestoreExit(exit *balancer.Candidate) { t.exit.Store(exit) }

// Selection returns the selection of the latest attempt, or nil.
func (t *Ticket) Selection() *balancer.Selection { return t.selection.Load() }

// ClientLeft reports whether the client has closed its connection while the request was delayed. The HTTP
// server notices that only once the request's body has been read.
func (t *Ticket) ClientLeft() bool {
	return !t.outlivesClient && time.Since(t.created) > hangUpCheckAfter && t.conn.HasHungUp()
}

// review is called with the Controller's lock.
func (t *Ticket) review() {
	if t.waitsToSend.Load() {
		t.cancelIfClientLeft()
	}
	t.sendAheadInWait()
	if selection := t.Selection(); selection != nil {
		selection.TouchSession()
	}
	if t.Refusal() == nil {
		t.keepPoolAwake()
	}
	t.request.OnReview()
}
