package runport

import (
	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// maxLostPages bounds the memory at a few megabytes. A page that is forgotten stays lost.
const maxLostPages = 10_000

// lostPages has the losses of each URL that the command has not got since, by the hash of the URL.
type lostPages = lru.Cache[uint64, []runlink.Loss]

// NoteLostPage remembers a loss for TakeRecovered. page is the hash of its URL.
func (p *Port) NoteLostPage(page uint64, loss runlink.Loss) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lost == nil {
		p.lost = lru.New[uint64, []runlink.Loss](maxLostPages)
	}
	var tries runlink.Host
	tries.Losses, _ = p.lost.Get(page)
	tries.AddLoss(loss)
	p.lost.Add(page, tries.Losses)
}

// TakeRecovered is for a page that has been served. It returns what to add to its host's losses, so that the earlier
// tries count as runlink.Loss.Recovered.
func (p *Port) TakeRecovered(page uint64) []runlink.Loss {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lost == nil {
		return nil
	}
	losses, _ := p.lost.Get(page)
	p.lost.Remove(page)
	for i, loss := range losses {
		losses[i] = loss.Kind()
		losses[i].Recovered = loss.Count
	}
	return losses
}
