package runport

import (
	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// maxLostPages bounds the memory at a few megabytes. The tries of a page that is forgotten stay lost.
const maxLostPages = 10_000

// lostPages has the losses of each URL that the command has not got since, by Result.Try.
type lostPages = lru.Cache[uint64, []runlink.Loss]

// pairTries remembers a loss, or counts the earlier losses of a served URL as recovered. It needs the lock.
func (p *Port) pairTries(host *runlink.Host, r *Result) {
	if r.Try == 0 {
		return
	}
	if p.lost == nil {
		p.lost = lru.New[uint64, []runlink.Loss](maxLostPages)
	}
	var tries runlink.Host
	tries.Losses, _ = p.lost.Get(r.Try)

	if r.Got.Served == 0 {
		tries.Add(&r.Got)
		p.lost.Add(r.Try, tries.Losses)
		return
	}
	p.lost.Remove(r.Try)
	for _, loss := range tries.Losses {
		recovered := loss.Kind()
		recovered.Recovered = loss.Count
		host.AddLoss(recovered)
	}
}
