package peering

import (
	"maps"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/policy/sitenews"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

const (
	// forgetAfter is how long a process may still call after the last sign of it.
	forgetAfter = time.Minute
	// inTouchFor is how long a call shows that a leaving gateway still keeps the shared limits.
	inTouchFor = 3 * roundInterval
)

// contact is a gateway process that may call this one. The Group's lock guards it.
type contact struct {
	seenAt    time.Time
	leavingAt time.Time           // of its latest call with exchange.Leaving
	has       map[usage.Key]int64 // the counts that it is known to have
	heard     sitenews.Position   // how far this gateway has read its log
	told      sitenews.Position   // how far it is known to have read this gateway's log
	paces     pacesState
}

// pacesState is how far two gateways have told each other their pacing.News.
type pacesState struct {
	heard, told pacing.Position // as in contact
	isUpToDate  bool            // this gateway has once had all of the other's news
}

func (c *contact) isLeaving() bool { return c != nil && time.Since(c.leavingAt) < inTouchFor }

// meet notes an ID that a listed address has given. The caller holds the lock.
func (g *Group) meet(id string) {
	c := g.contacts[id]
	if c == nil {
		if len(g.contacts) >= 2*maxGateways { // an update replaces every process
			return
		}
		c = &contact{has: map[usage.Key]int64{}}
		g.contacts[id] = c
	}
	c.seenAt = time.Now()
}

// forgetContacts needs the lock.
func (g *Group) forgetContacts() {
	maps.DeleteFunc(g.contacts, func(_ string, c *contact) bool { return time.Since(c.seenAt) > forgetAfter })
}

func (g *Group) knows(id string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.contacts[id] != nil
}

func (g *Group) noteCall(caller string, message exchange) {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.contacts[caller]
	if c == nil {
		return
	}
	c.seenAt = time.Now()
	if message.Leaving {
		c.leavingAt = c.seenAt
	}
	c.noteHas(message.Counts)
	c.told = message.News.Heard
}

func (g *Group) leavingContacts() (ids []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, c := range g.contacts {
		if c.isLeaving() {
			ids = append(ids, id)
		}
	}
	return ids
}
