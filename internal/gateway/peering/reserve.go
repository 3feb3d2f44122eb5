package peering

import (
	"context"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

const (
	// settleTime is added to the wait after a site's owner has changed. A window of the previous owner may be open.
	settleTime = pacing.MaxBurst + 100*time.Millisecond
	// renewMargin is how much more than a round trip before its end a window is renewed.
	renewMargin = 5 * time.Millisecond
)

// Reserve implements pacing.Peers.
func (g *Group) Reserve(c pacing.Claim) pacing.Window {
	g.reserved.Touch()
	<-g.met
	v := g.view.Load()
	owner, since := v.ownerOf(c.Site)
	asked := time.Now()
	if thawedAt := v.lastThaw(asked); thawedAt.After(since) {
		since = thawedAt
	}
	if !since.IsZero() {
		c.After = max(c.After, since.Add(settleTime+c.Spacing()).Sub(asked))
	}
	if owner == g.id {
		wait, booked := g.calendar.Book(g.id, c)
		return windowOf(booking{Wait: wait, Booked: booked}, c.Length, asked)
	}

	// The window must be long enough to survive being cut by the round trip.
	ownerClient := v.members[owner]
	roundTrip := time.Duration(ownerClient.roundTrip.Load())
	sent := c
	sent.After = max(c.After-roundTrip, 0)
	sent.Length += 2 * roundTrip
	answer, err := call[pacing.Claim, booking](context.Background(), ownerClient, reservePath, g.credentials(owner), sent)
	isInTime := answer.Wait <= sent.Within
	standsInLine := !answer.Booked && c.MayWaitInLine()
	isWrong := answer.Wait < sent.After || (answer.Booked != isInTime && !standsInLine)
	if err != nil || isWrong {
		g.wantRound()
		return ownShare(c, len(v.members), asked)
	}
	ownerClient.roundTrip.Store(int64(min(time.Since(asked), callTimeout)))
	return windowOf(answer, sent.Length, asked)
}

// windowOf turns an answer that has just arrived into local times. The owner read its clock at some time between asked
// and now, so the result is the part of the window that is certain.
func windowOf(b booking, length time.Duration, asked time.Time) pacing.Window {
	now := time.Now()
	w := pacing.Window{Opens: now.Add(b.Wait)}
	if b.Booked {
		w.Closes = asked.Add(b.Wait + length)
		w.RenewAt = w.Closes.Add(-now.Sub(asked) - renewMargin)
	}
	return w
}

// ownShare returns a window without the owner's word. It comes after the time that one window of each other member
// would take.
func ownShare(c pacing.Claim, members int, asked time.Time) pacing.Window {
	others := time.Duration(max(members-1, 1))
	opens := asked.Add(c.After + others*(c.Length+c.Spacing()))
	if now := time.Now(); now.After(opens) {
		opens = now
	}
	closes := opens.Add(c.Length)
	return pacing.Window{Opens: opens, Closes: closes, RenewAt: closes}
}
