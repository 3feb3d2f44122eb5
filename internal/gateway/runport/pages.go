package runport

import (
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file tells a run of the pages that are still under way. If the worker is killed, their requests get no outcome,
// and the run would otherwise take a crawl for whole that has lost a page for each of its workers.

// BeginPage records that the command has asked for a page. page must not change until it is passed to Record.
func (p *Port) BeginPage(page *runlink.Page) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pending == nil {
		p.pending = map[*runlink.Page]bool{}
	}
	p.pending[page] = false
}

// announcePending needs the lock, as does endPage.
func (p *Port) announcePending() {
	for page, isAnnounced := range p.pending {
		if isAnnounced {
			continue
		}
		p.pending[page] = true
		pending := *page
		pending.Miss = runlink.MissedByCut
		pending.IsPending = true
		p.traffic.Pages = append(p.traffic.Pages, pending)
	}
}

func (p *Port) endPage(r *Result) {
	isAnnounced := p.pending[r.Page]
	delete(p.pending, r.Page)

	ended := runlink.Page{ID: r.Page.ID, IsShared: r.Page.IsShared}
	if r.Miss != "" {
		ended = *r.Page
		ended.Miss = r.Miss
		ended.Status = r.Status
	}
	p.traffic.Pages = append(p.traffic.Pages, ended)

	if isAnnounced {
		select {
		case p.Urgent <- struct{}{}:
		default:
		}
	}
}

// maxClients has room for the programs of a run. A crawler that makes up a User-Agent for each request shows nothing.
const maxClients = 1_000

// Patience is how long a client has waited for a response that it then got. Its timeout is longer than that.
type Patience struct {
	InQueue time.Duration
	InAll   time.Duration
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
