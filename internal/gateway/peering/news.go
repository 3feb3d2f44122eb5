package peering

import "github.com/egressfleet/egressfleet/internal/policy/sitenews"

// newsForCall asks a gateway for the facts that this one has not heard from it.
//
// A fact carries its age, which is wrong by the time that it spends in transit. So facts travel in answers: a caller
// knows how long an answer took, but a call can wait for minutes in the socket of a frozen process. Only a gateway that
// can no longer be called puts its facts into its calls.
func (g *Group) newsForCall(id string) news {
	g.mu.Lock()
	var heard, told sitenews.Position
	if c := g.contacts[id]; c != nil {
		heard = c.heard
		told = c.told
	}
	g.mu.Unlock()

	n := news{Heard: heard, Through: told}
	if g.leaving.Load() {
		n.Facts, n.Through = g.opts.News.Tell(told, maxFacts)
	}
	return n
}

// answerNews takes the news of a call, and returns that of the answer.
func (g *Group) answerNews(call news) news {
	g.opts.News.Hear(call.Facts)
	var answer news
	answer.Facts, answer.Through = g.opts.News.Tell(call.Heard, maxFacts)
	return answer
}

// takeNews applies the news of an answer.
func (g *Group) takeNews(id string, answer news) {
	g.opts.News.Hear(answer.Facts)
	if len(answer.Facts) == maxFacts {
		g.wantRound() // for the rest
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if c := g.contacts[id]; c != nil {
		c.heard = answer.Through
	}
}
