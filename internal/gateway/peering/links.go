package peering

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

// link is one address of gateway.peers. The Group's lock guards the fields below client.
type link struct {
	peer   peerlist.Peer
	client *client // nil if the entry has no address

	id       string // of the process that last answered a greeting
	isMember bool
	err      error // of the latest call
	// apartSince is when it stopped taking part, or was first listed. It is zero while it takes part.
	apartSince time.Time
	logged     bool
}

// round calls every address.
func (g *Group) round(ctx context.Context) {
	links := g.updateLinks(g.opts.List.Find(ctx))
	own := g.currentUsage()
	var calls sync.WaitGroup
	for _, l := range links {
		calls.Go(func() { g.callLink(ctx, l, own) })
	}
	calls.Wait()
}

// updateLinks returns the links that have an address. An entry that cannot be resolved keeps those that it had, so an
// outage of DNS changes nothing.
func (g *Group) updateLinks(found []peerlist.Peer) []*link {
	g.mu.Lock()
	defer g.mu.Unlock()
	next := map[string]*link{}
	for _, peer := range found[:min(len(found), maxGateways)] {
		if peer.Err != nil {
			if kept := g.keepAddresses(peer.Entry, next); kept {
				continue
			}
		}
		l := g.links[peer.Address]
		if l == nil {
			l = &link{peer: peer, err: peer.Err, apartSince: time.Now()}
			if peer.Err == nil {
				l.client = g.newClient(peer)
			}
		}
		next[peer.Address] = l
	}
	for address, l := range g.links {
		if next[address] == nil && l.client != nil {
			l.client.Close()
		}
	}
	g.links = next
	g.forgetContacts()
	return slices.DeleteFunc(slices.Collect(maps.Values(next)), func(l *link) bool { return l.client == nil })
}

func (g *Group) keepAddresses(entry string, next map[string]*link) (kept bool) {
	for address, l := range g.links {
		if l.peer.Entry == entry && l.client != nil {
			next[address] = l
			kept = true
		}
	}
	return kept
}

// callLink greets an address if it must, and exchanges counts and news with it.
func (g *Group) callLink(ctx context.Context, l *link, own ownUsage) {
	g.mu.Lock()
	before := *l
	g.mu.Unlock()
	isOwnPort := before.id == g.id && !g.leaving.Load()
	if isOwnPort {
		return
	}

	id := before.id
	var err error
	if !before.isMember || before.err != nil {
		id, err = g.greet(ctx, l)
	}
	if err == nil && id != g.id {
		err = g.exchangeWith(ctx, l.client, id, own)
	}
	if ctx.Err() != nil {
		return // which says nothing about the peer
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	// A member may miss one call, because each change of the members costs some sites a spacing.
	missedOneCall := l.isMember && before.err == nil && errors.Is(err, errNoAnswer)
	if l.isMember && err != nil {
		g.wantRound()
	}
	l.isMember = (err == nil && id != g.id) || missedOneCall
	l.err = err
}

func (g *Group) greet(ctx context.Context, l *link) (id string, err error) {
	id, err = l.client.greet(ctx)
	if err != nil {
		return "", err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	l.id = id
	if id != g.id {
		g.meet(id)
	}
	return id, nil
}

func (g *Group) exchangeWith(ctx context.Context, c *client, id string, own ownUsage) error {
	message := g.countsFor(id, own)
	message.Leaving = g.leaving.Load()
	message.News = g.newsForCall(id)
	start := time.Now()
	answer, err := call[exchange, exchange](ctx, c, exchangePath, g.credentials(id), message)
	if err != nil {
		return err
	}
	if answer.isTooLarge() {
		return peerlist.ErrWrongAnswer
	}
	g.takeCounts(answer)
	if time.Since(start) <= callTimeout { // otherwise this process has stood still, and the ages are wrong
		g.takeNews(id, answer.News)
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.meet(id)
	if callee := g.contacts[id]; callee != nil {
		callee.noteHas(message.Counts)
		callee.told = max(callee.told, message.News.Through)
	}
	for _, other := range answer.Introduces {
		if peerlist.IsID(other) && other != g.id {
			g.meet(other)
		}
	}
	return nil
}

// sayGoodbye sends the members the counts, facts and paces that they lack, and closes the connections.
func (g *Group) sayGoodbye(ctx context.Context) {
	g.mu.Lock()
	var links []link
	for _, l := range g.links {
		if l.client != nil {
			links = append(links, *l)
		}
	}
	g.mu.Unlock()

	own := g.currentUsage()
	var calls sync.WaitGroup
	for _, l := range links {
		calls.Go(func() {
			defer l.client.Close()
			if l.isMember {
				g.sendPaces(ctx, l.client, l.id)
			}
			lacksCounts := len(g.countsFor(l.id, own).Counts) > 0
			lacksFacts := len(g.newsForCall(l.id).Facts) > 0
			if l.isMember && (lacksCounts || lacksFacts) {
				_ = g.exchangeWith(ctx, l.client, l.id, own) // there is no later chance
			}
		})
	}
	calls.Wait()
}
