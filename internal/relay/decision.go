package relay

import "time"

const (
	// clientTimeout is the shortest default read timeout among common clients, httpx's.
	clientTimeout = 5 * time.Second
	// maxHold is the longest that a byte is held, and so the longest that a response is delayed.
	maxHold = 3 * time.Second
	// minQuiet is the least silence that tells the end of a response from the gaps of a download.
	minQuiet = 250 * time.Millisecond
	// usualQuiet is the silence that ends a familiar response.
	usualQuiet = 2 * time.Second
	// longQuiet is the silence that ends any other response.
	longQuiet = 8 * time.Second
	// deadlineMargin is how long before its deadline a tunnel is closed, so that a request that
	// the client sent just before still has time to finish.
	deadlineMargin = 500 * time.Millisecond
	// noDeadline is the time left to a tunnel that has no deadline.
	noDeadline = time.Duration(1<<63 - 1)
)

// action is what to do with a tunnel that should close.
type action int

const (
	actionPass  action = iota // deliver everything, including a held byte
	actionHold                // keep back the site's last byte
	actionClose               // deliver a held byte together with the end of the stream
)

// decide chooses the action for a tunnel that has been silent for so long, with so much time left
// until its deadline. soon is Goal.Soon.
//
// The relay cannot see where a response ends: a finished response and a paused one are both silence
// after data from the site. Closing in a pause cuts a download. Not closing after a finished response
// lets the client start a request that the deadline cuts. These rules keep both rare:
//
//  1. A tunnel with a request in flight is left alone, even after the deadline.
//  2. Just before the deadline there is nothing to guess, because a response that is still paused
//     would be cut anyway. So the byte is held whenever the client can wait until then, and any
//     further data releases it.
//  3. Earlier than that, a short silence counts as the end only if the tunnel's history supports it.
//     With a deadline this is tried only once another exchange, as slow as the slowest so far, might
//     end too late for rule 2, or if the Goal is Soon. Without that support, only a tunnel that has no
//     deadline to wait for is closed, after a long silence.
//  4. A byte is held only if the hold can end in a close before the client times out. Otherwise it
//     is passed on, and the next response is another chance.
func decide(h *history, silence, left time.Duration, soon bool) action {
	if !h.answered() {
		return actionPass
	}
	quiet, predictable := quietPeriod(h, soon)
	canWaitForDeadline := left-deadlineMargin <= max(holdLimit(h)-silence, 0)
	inHurry := soon || left-deadlineMargin <= maxHold+h.slowest
	isSafeGuess := predictable && inHurry
	mayGuess := isSafeGuess || left == noDeadline
	switch {
	case mayGuess && silence >= quiet:
		return actionClose
	case canWaitForDeadline:
		return decideAtDeadline(h, silence, left)
	case mayGuess && predictable:
		return actionHold
	default:
		return actionPass
	}
}

// quietPeriod returns the silence after which the current reply counts as complete. predictable
// reports whether the history supports a period so short that a byte can be held throughout.
func quietPeriod(h *history, soon bool) (quiet time.Duration, predictable bool) {
	limit, pause := holdLimit(h), max(h.pause, h.earlierPause)
	quiet = limit // without a hurry, guess as late as possible
	if soon && h.familiar() {
		quiet = min(usualQuiet, limit)
	}
	quiet = max(quiet, pause+pause/2)
	expectsEnd := h.familiar() || h.final
	if expectsEnd && quiet <= limit {
		return quiet, true
	}
	return max(quiet, longQuiet), false
}

// decideAtDeadline applies rule 2 of decide.
func decideAtDeadline(h *history, silence, left time.Duration) action {
	// A reply that has paused before may be a stream, which gets all the time there is.
	quiet := max(minQuiet, h.pause+h.pause/2)
	// The connections may be reset at the deadline, so a hold must end before it, or the byte is lost.
	spansDeadline := left > 0 && quiet-silence > left-2*shortReview
	switch {
	case left <= deadlineMargin && silence >= quiet:
		return actionClose
	case spansDeadline || quiet > holdLimit(h):
		return actionPass
	default:
		return actionHold
	}
}

// holdLimit returns how long the current reply's last byte may be held. A TLS client cannot read any
// of a record that lacks a byte, so the hold adds to the time that it has already waited.
func holdLimit(h *history) time.Duration {
	const slack = 500 * time.Millisecond
	waited := max(h.wait, h.pause)
	if h.final && h.size > maxRecordSize {
		waited = h.pause // the client has read the first record, so a slow start is no reason to cut a download sooner
	}
	if waited > clientTimeout {
		return maxHold // this client has a longer timeout
	}
	return min(max(clientTimeout-slack-waited, minQuiet), maxHold)
}
