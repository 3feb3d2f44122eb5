package runport

import "github.com/egressfleet/egressfleet/internal/runlink"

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
