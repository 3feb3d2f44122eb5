package runport

import (
	"cmp"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

// Result is what a run learns from one request that has ended.
type Result struct {
	// Host is empty if the request adds nothing to the run's hosts.
	Host string
	Got  runlink.Host
	// Try is the hash of the URL of a GET that was served or has failed, and otherwise 0.
	Try         uint64
	WithReferer runlink.Schemes
	// NoExit is why the request has found no working exit, if it has not.
	NoExit string

	// Access is whether Site has served or denied the request through ExitID. It is zero if that shows nothing.
	Access       runlink.Responses
	Site, ExitID string

	// Page is nil unless the command will miss an answer.
	Page   *runlink.Page
	Miss   runlink.Miss
	Status int // of the site's response
	// Client tells the programs of a run apart. Patience is zero unless a response has begun.
	Client   uint64
	Patience Patience
}

// Record counts r. It does nothing if p is nil.
func (p *Port) Record(r *Result) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()

	if r.Host != "" {
		host := p.traffic.Host(r.Host)
		host.Add(&r.Got)
		p.pairTries(host, r)
	}
	p.traffic.WithReferer |= r.WithReferer
	p.noExit = cmp.Or(r.NoExit, p.noExit)
	if r.Access != (runlink.Responses{}) {
		p.countAccess(r.Site, r.ExitID, r.Access)
	}

	if r.Page != nil {
		p.endPage(r)
	}
	if r.Patience != (Patience{}) {
		p.notePatience(r.Client, r.Patience)
	}
}
