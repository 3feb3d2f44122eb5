package relay

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A tunnel with a Goal is reviewed at one of these intervals.
const (
	shortReview = 50 * time.Millisecond // while a byte is held, and around the deadline
	longReview  = 500 * time.Millisecond
)

// Goal says when a tunnel should close. The zero Goal leaves it open.
type Goal struct {
	// Soon closes the tunnel after the first response that appears to be complete.
	Soon bool
	// LastRequest, with Soon, lets the client start one more request at most; see lastrequest.go.
	LastRequest bool
	// NoControlFrames, with LastRequest, counts HTTP/2 control frames as requests, which ends a download too.
	NoControlFrames bool
	// ServerDown, with Soon, gives up on a response that does not come.
	ServerDown bool
	// KeepSilent, with Soon, leaves a tunnel open that has shown no finished response, however long it is silent.
	KeepSilent bool
	// CloseIdle closes the tunnel after a long silence, unless it has carried data since this was set. One that has is
	// kept until the Deadline, because its silence may be a pause in a download.
	CloseIdle bool
	// Deadline, if set, is when the tunnel will stop working. The Closer itself cuts nothing then.
	Deadline time.Time
}

// Outcome is what became of a tunnel's Goal.
type Outcome int

// The outcomes of a tunnel.
const (
	Ended  Outcome = iota // by itself, before any deadline
	Closed                // by the Closer, between requests
	Cut                   // it was still in use at its deadline, or after its last request
)

// Closer closes a tunnel between two requests, without decrypting it.
//
// A keep-alive client sends its next request the moment that a response is complete, so a close that
// follows the response always races with that request. The Closer therefore keeps back the last byte
// of whatever the site has sent. More data in either direction releases the byte. If none comes, the
// byte leaves together with the FIN: the client cannot complete the response without also learning
// that the connection is closed, and it opens another. decide chooses when to do this.
//
// Invariants:
//   - Only a holder of out writes to the client, so a held byte cannot overtake or be overtaken.
//   - Data is recorded in the history before it is forwarded. The other order would let a quick answer
//     be recorded before its cause, and a request in flight would look like a finished response.
//   - Recording data and deciding to close both happen under mu. Data either prevents the close, or
//     finds the tunnel closed and is dropped. The site never gets a request that it cannot answer.
//   - A held byte is delivered however the site's stream ends.
type Closer struct {
	pair *pair
	// engaged is set by the first Goal. It ends splicing towards the client, which cannot hold a byte.
	engaged atomic.Bool

	gate              Gate // may be nil
	requestWaited     bool // the gate has delayed the current request; only the client's stream uses it
	hasAwaitedGoodbye bool // only the client's stream uses it
	hasDropped        bool // Gate.Dropped has been called; only the client's stream uses it

	out      sync.Mutex // taken before mu, and held during writes to the client
	lastByte [1]byte    // guarded by out

	mu                     sync.Mutex
	history                history
	requests               requestFinder
	goal                   Goal
	closeIdleSetAt         time.Duration
	held                   bool // written under both locks
	clientEnded, siteEnded bool
	ignoredSiteData        bool // the latest data from the site is not in the history
	sawLastRequest         bool
	refusedAt              time.Duration // when the client went beyond its last request, or 0
	outcome                Outcome
	timer                  *time.Timer // nil until the first Goal
}

// SetGoal replaces the tunnel's Goal. It does not block.
func (c *Closer) SetGoal(goal Goal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if goal == c.goal || c.refusedAt > 0 { // data has been dropped, so the tunnel cannot go on
		return
	}
	if goal.CloseIdle && !c.goal.CloseIdle {
		c.closeIdleSetAt = c.now()
	}
	c.goal = goal
	if !goal.LastRequest {
		c.sawLastRequest = false
		c.history.final = false
	}
	if c.engaged.Swap(true) {
		c.timer.Reset(0)
	} else {
		c.timer = time.AfterFunc(0, c.review)
	}
}

// Outcome is final once the tunnel is done.
func (c *Closer) Outcome() Outcome {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusedAt > 0 {
		return Cut
	}
	return c.outcome
}

// IdleSince returns the end of the latest response, if a Goal with Soon would now close the tunnel. Otherwise it
// returns the zero time.
func (c *Closer) IdleSince() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	silence := c.now() - c.history.last
	isEnding := c.outcome != Ended || c.clientEnded || c.siteEnded
	if isEnding || decide(&c.history, silence, noDeadline, true) != actionClose {
		return time.Time{}
	}
	return time.Now().Add(-silence)
}

func (c *Closer) isClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.outcome == Closed
}

func (c *Closer) now() time.Duration { return time.Since(c.pair.idle.start) }

// left returns the time until the deadline. The caller holds mu.
func (c *Closer) left() time.Duration {
	if c.goal.Deadline.IsZero() {
		return noDeadline
	}
	return time.Until(c.goal.Deadline)
}

// nextAction returns what to do now. The caller holds mu.
func (c *Closer) nextAction() action {
	halfClosed := c.clientEnded || c.siteEnded
	if c.goal == (Goal{}) || halfClosed {
		return actionPass
	}
	silence := c.now() - c.history.last
	switch {
	case c.refusedAt > 0:
		return decideAfterRefusal(&c.history, silence, c.now()-c.refusedAt)
	case c.goal.Soon && !c.goal.KeepSilent && silence >= c.maxSilence():
		return actionClose
	case c.goal.CloseIdle && c.isIdle(silence):
		return actionClose
	default:
		return decide(&c.history, silence, c.left(), c.goal.Soon)
	}
}

func (c *Closer) recordFromClient(data []byte, n int) (kind DataKind, open bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outcome == Closed || c.refusedAt > 0 {
		return otherData, false
	}
	if !c.history.requesting {
		c.requestWaited = false
	}
	kind = c.requests.classify(&c.history, data, n)
	if c.goal.LastRequest {
		if allowed := c.countTowardsLastRequest(kind); !allowed {
			return kind, false
		}
	}
	if kind == controlFrames {
		return kind, true
	}
	c.history.clientSent(c.now())
	if c.held {
		c.timer.Reset(0) // writing the byte here could block the upload
	}
	return kind, true
}

// deliver writes the site's data to the client, except for a last byte that should be held.
func (c *Closer) deliver(b []byte) error {
	c.out.Lock()
	defer c.out.Unlock()
	if !c.admitFromSite(b, len(b)) {
		return nil
	}
	if err := c.release(); err != nil {
		return err
	}
	last := len(b) - 1
	if !c.engaged.Load() || !c.hold(b[last]) {
		last++
	}
	if last == 0 {
		return nil
	}
	defer c.delivered()
	return c.pair.down.write(b[:last])
}

// admitFromSite records n bytes from the site, and reports whether to forward them.
func (c *Closer) admitFromSite(head []byte, n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests.noteFromSite(head, n)
	c.ignoredSiteData = c.requests.isControlFromSite(&c.history, head)
	if !c.ignoredSiteData {
		c.history.siteSent(c.now(), head, n)
	}
	return c.outcome != Closed
}

// delivered ends a write to the client. The time that it was blocked is not the site's silence.
func (c *Closer) delivered() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.ignoredSiteData {
		c.history.last = c.now()
	}
}

// hold keeps b back if it should be, and reports that. The caller holds out.
func (c *Closer) hold(b byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nextAction() == actionPass {
		return false
	}
	c.held = true
	c.lastByte[0] = b
	c.timer.Reset(shortReview)
	return true
}

// release writes the held byte, if there is one. The caller holds out.
func (c *Closer) release() error {
	if !c.held {
		return nil
	}
	c.mu.Lock()
	c.held = false
	c.mu.Unlock()
	return c.pair.down.write(c.lastByte[:])
}

// review acts on the passing of time. It ignores write errors: they mean that the client has gone,
// which the stream that reads from it reports.
func (c *Closer) review() {
	if !c.out.TryLock() { // a client that does not read can block a write for long
		c.mu.Lock()
		defer c.mu.Unlock()
		c.timer.Reset(shortReview)
		return
	}
	defer c.out.Unlock()
	c.mu.Lock()
	bothEnded := c.clientEnded && c.siteEnded
	if c.outcome == Closed || bothEnded {
		c.mu.Unlock()
		return
	}
	next := c.nextAction()
	if next == actionClose && c.pair.up.writing.Load() {
		next = actionPass // the site has replied, but has yet to read the rest of an upload
	}
	if next == actionClose {
		c.outcome = Closed
	}
	abandoned := c.abandoned()
	c.scheduleReview()
	c.mu.Unlock()

	switch {
	case abandoned:
		c.pair.close()
	case next == actionClose:
		c.close()
	case next == actionPass:
		_ = c.release()
	case c.held:
		c.pair.idle.touch() // the idle timeout would lose the byte
	}
}

// abandoned reports whether the tunnel only waits for a client to notice that the site has closed it,
// which a connection pool may not do until its next request. The caller holds mu.
func (c *Closer) abandoned() bool {
	return c.siteEnded && c.goal.Soon && c.now()-c.history.last >= usualQuiet
}

// scheduleReview sets the timer. The caller holds mu.
func (c *Closer) scheduleReview() {
	switch {
	case c.goal == (Goal{}):
	case c.held || c.left().Abs() <= deadlineMargin+longReview:
		c.timer.Reset(shortReview)
	default:
		c.timer.Reset(longReview)
	}
}

// close ends the stream to the client. The caller holds out.
//
// The socket stays open for lingerTime, and what the client still sends is read and dropped. Closing
// it with unread data would send a reset, which can destroy the response (RFC 9112, section 9.6).
func (c *Closer) close() {
	client := c.pair.down.dst
	cork(client)
	_ = c.release()
	if errors.Is(CloseWrite(client), errors.ErrUnsupported) {
		c.pair.close()
		return
	}
	if tls, ok := client.(wrapper); ok {
		_ = CloseWrite(tls.NetConn()) // TLS has only written its close_notify
	}
	c.pair.idle.limit(lingerTime)
}

// streamEnded records that s stopped copying because of err, and returns the error to act on.
func (c *Closer) streamEnded(s *stream, err error) error {
	fromSite := s == &c.pair.down
	wasHeld := false
	if fromSite {
		c.out.Lock()
		defer c.out.Unlock()
		wasHeld = c.held
		err = c.releaseAtEnd(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if first := !c.clientEnded && !c.siteEnded; first && c.outcome == Ended && c.left() <= 0 {
		c.outcome = Cut
	}
	if fromSite {
		c.siteEnded = true
	} else {
		c.clientEnded = true
	}
	if c.timer != nil {
		c.timer.Reset(0) // to release a byte, or to stop reviewing
	}
	if fromSite && c.outcome == Closed {
		return io.EOF // a reset from the exit must not reach a client that is still reading
	}
	if fromSite && !wasHeld && c.isCutAtDeadline() {
		c.pair.aborted.Store(true)
	}
	return err
}

// releaseAtEnd writes a held byte when the site's stream has ended with err, and returns the error
// to act on. The caller holds out.
//
// A reset could discard the byte before it is sent. The response seemed complete, or the byte would
// not be held, so the stream ends as it would have after the quiet period.
func (c *Closer) releaseAtEnd(err error) error {
	if c.held && !errors.Is(err, errWrite) && !errors.Is(err, net.ErrClosed) {
		err = io.EOF
		cork(c.pair.down.dst) // the FIN follows
	}
	_ = c.release()
	return err
}
