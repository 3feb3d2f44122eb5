package balancer

import "time"

// Stay keeps the requests of one client connection on one exit, as a tunnel would. The zero Stay has no exit yet.
// Balancer.mu guards it.
//
// Unlike the pin of a sticky id, it is set when the exit is chosen and not once that has served. The first requests of
// an HTTP/2 connection arrive together, and would otherwise each open a connection to the site.
type Stay struct {
	exit  *Candidate
	since time.Time
}

// pickStaying returns the exit of sel's Stay if this attempt may use it. Otherwise it moves the Stay to the next exit.
//
// An exit that rests is waited for, as in a tunnel, because moving would only take the connection's load elsewhere.
func (b *Balancer) pickStaying(sel *Selection, allowed func(*Candidate) bool) (*Candidate, error) {
	stay := sel.Stay
	m := sel.group.find(stay.exit)
	isTooOld := sel.MaxStay > 0 && time.Since(stay.since) >= sel.MaxStay
	isUsable := m != nil && allowed(m) && !sel.hasTried(m)
	if isUsable && !isTooOld && b.works(sel, m) {
		return m, sel.checkRested(m)
	}
	m, err := b.pickRested(sel, allowed)
	if err == nil {
		*stay = Stay{exit: m, since: time.Now()}
	}
	return m, err
}
