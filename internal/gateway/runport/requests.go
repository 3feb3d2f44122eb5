package runport

import (
	"cmp"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

// Result is what a run learns from one request that has ended.
type Result struct {
	// Request is zero if the run has no use for it.
	Request runlink.Request
	// Pending is what was passed to Begin, if anything.
	Pending *runlink.Request
	// NoExit is why the request has found no working exit, if it has not.
	NoExit string

	// Access is whether Site has served or denied the request through ExitID. It is zero if that shows nothing.
	Access       runlink.Responses
	Site, ExitID string
}

// Begin records that the command has asked for a page. If the worker is killed, the request gets no outcome, and the
// run could otherwise not list it. r must not change until it is passed to Record.
func (p *Port) Begin(r *runlink.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pending == nil {
		p.pending = map[*runlink.Request]bool{}
	}
	p.pending[r] = false
}

// announcePending needs the lock.
func (p *Port) announcePending() {
	for r, isAnnounced := range p.pending {
		if isAnnounced {
			continue
		}
		p.pending[r] = true
		pending := *r
		pending.Miss = runlink.MissedByCut
		pending.IsPending = true
		p.traffic.Requests = append(p.traffic.Requests, pending)
	}
}

// Record counts r. It does nothing if p is nil.
func (p *Port) Record(r *Result) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()

	p.noExit = cmp.Or(r.NoExit, p.noExit)
	if r.Access != (runlink.Responses{}) {
		p.countAccess(r.Site, r.ExitID, r.Access)
	}

	ended := r.Request
	if ended.ID == 0 {
		return
	}
	if ended.Miss == "" { // most requests, of which the run needs little
		ended = runlink.Request{ID: ended.ID, Began: ended.Began, Host: ended.Host, IsNoPage: ended.IsNoPage}
	}
	p.traffic.Requests = append(p.traffic.Requests, ended)

	isAnnounced := p.pending[r.Pending]
	delete(p.pending, r.Pending)
	if isAnnounced {
		select {
		case p.Urgent <- struct{}{}:
		default:
		}
	}
}
