package runport

import (
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
)

// This file keeps what the clients of a run have shown about their timeouts.

// maxClients has room for the programs of a run. A crawler that makes up a User-Agent for each request shows nothing.
const maxClients = 1_000

// Patience is how long a client has waited for a response that it then got. Its timeout is longer than that.
type Patience struct {
	InQueue time.Duration
	InAll   time.Duration
}

// sameAge is how far the ages can differ at which one timeout ends its requests.
const sameAge = 100 * time.Millisecond

// NoteGiveUp records the age at which a client has given up a request. It reports whether that of the previous one was
// the same.
func (p *Port) NoteGiveUp(client uint64, age time.Duration) (isRepeat bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.givenUpAfter == nil {
		p.givenUpAfter = lru.New[uint64, time.Duration](maxClients)
	}
	previous, _ := p.givenUpAfter.Get(client)
	p.givenUpAfter.Add(client, age)
	return (age - previous).Abs() < sameAge
}

// PatienceOf returns the longest waits of a Result.Client.
func (p *Port) PatienceOf(client uint64) (longest Patience) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.patience != nil {
		longest, _ = p.patience.Peek(client)
	}
	return longest
}

// notePatience needs the lock.
func (p *Port) notePatience(client uint64, shown Patience) {
	if p.patience == nil {
		p.patience = lru.New[uint64, Patience](maxClients)
	}
	longest, _ := p.patience.Get(client)
	longest.InQueue = max(longest.InQueue, shown.InQueue)
	longest.InAll = max(longest.InAll, shown.InAll)
	p.patience.Add(client, longest)
}
