package peering

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

// This file carries the pacing.News of this gateway's Pacer to the others. It cannot wait for the next round: most
// pauses last a second or two, and another gateway's turn usually comes sooner than that.

const (
	// minPacesGap is the least time between two such calls to one gateway. The changes in between travel together.
	minPacesGap = 5 * time.Millisecond
	// askForPacesEvery is how often a gateway that is leaving asks for news, because it can no longer be called.
	askForPacesEvery = 100 * time.Millisecond
)

// OnPause has f called with the pauses of other gateways. It must pass those that the rules allow to
// pacing.Pacer.HearPause. Call it before Run.
func (g *Group) OnPause(f func(pacing.SharedPause)) {
	if g != nil {
		g.takePause.Store(&f)
	}
}

func (g *Group) hearPaces(news pacing.News) { g.pacer.Hear(news, *g.takePause.Load()) }

// sharePaces keeps a goroutine for each member, so that one which does not answer delays no other.
func (g *Group) sharePaces(ctx context.Context) {
	var senders sync.WaitGroup
	defer senders.Wait()
	wakers := map[*client]chan struct{}{}
	for {
		members := g.memberIDs()
		for c, wake := range wakers {
			if members[c] == "" {
				close(wake)
				delete(wakers, c)
			}
		}
		for c := range members {
			wake := wakers[c]
			if wake == nil {
				wake = make(chan struct{}, 1)
				wakers[c] = wake
				senders.Go(func() { g.keepInformed(ctx, c, wake) })
			}
			signal(wake)
		}

		select {
		case <-g.pacer.Changed():
		case <-g.roundEnded:
		case <-ctx.Done():
			return
		}
	}
}

// memberIDs returns the ID of each other member.
func (g *Group) memberIDs() map[*client]string {
	ids := map[*client]string{}
	for id, c := range g.view.Load().members {
		if c != nil {
			ids[c] = id
		}
	}
	return ids
}

// keepInformed calls the member at an address whenever there is news, until wake is closed. After a failure, the next
// change or round wakes it again.
func (g *Group) keepInformed(ctx context.Context, c *client, wake <-chan struct{}) {
	for ctx.Err() == nil {
		hasMore := g.sendPaces(ctx, c, g.memberIDs()[c])
		g.noteProgress()
		_ = sleep.For(ctx, minPacesGap) // the loop checks ctx
		if hasMore {
			continue
		}
		var askAgain <-chan time.Time
		if g.leaving.Load() {
			askAgain = time.After(askForPacesEvery)
		}
		select {
		case _, isMember := <-wake:
			if !isMember {
				return
			}
		case <-askAgain:
		case <-ctx.Done():
		}
	}
}

// sendPaces tells a member what it lacks, if anything. It reports whether a message was too small for all the news.
func (g *Group) sendPaces(ctx context.Context, c *client, id string) (hasMore bool) {
	g.mu.Lock()
	callee := g.contacts[id]
	var state pacesState
	if callee != nil {
		state = callee.paces
	}
	g.mu.Unlock()
	if callee == nil {
		return false
	}

	message := paces{Heard: state.heard}
	message.News, message.Through = g.pacer.Tell(state.told, maxPaces)
	// A gateway that is leaving cannot be called, and one that has just started should not wait to be.
	message.Asks = g.leaving.Load() || !state.isUpToDate
	if message.News.Len() == 0 && !message.Asks {
		return false
	}
	start := time.Now()
	answer, err := call[paces, paces](ctx, c, pacesPath, g.credentials(id), message)
	hasStoodStill := time.Since(start) > callTimeout // the answer's ages are then wrong
	isValid := err == nil && !hasStoodStill && answer.News.Len() <= maxPaces
	if isValid {
		g.hearPaces(answer.News)
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	if !isValid {
		return false
	}
	callee.paces.told = max(callee.paces.told, message.Through)
	if message.Asks {
		callee.paces.heard = max(callee.paces.heard, answer.Through)
		callee.paces.isUpToDate = answer.News.Len() < maxPaces
	}
	return !callee.paces.isUpToDate || message.News.Len() == maxPaces
}

func (g *Group) servePaces(w http.ResponseWriter, r *http.Request) {
	message, valid := read[paces](w, r)
	if !valid || message.News.Len() > maxPaces {
		refuseMessage(w)
		return
	}
	// A call can wait for minutes in the socket of a frozen process, and its ages are then wrong. The caller tries again.
	if v := g.view.Load(); v != nil && time.Since(v.lastThaw(time.Now())) < callTimeout {
		http.Error(w, "the gateway has been standing still", http.StatusServiceUnavailable)
		return
	}
	g.hearPaces(message.News)

	var answer paces
	if message.Asks {
		answer.News, answer.Through = g.pacer.Tell(message.Heard, maxPaces)
	}
	respond(w, answer)
}

// signal leaves a value in a channel with room for one, unless there is one already.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
