package runport

import v1 "github.com/egressfleet/egressfleet/api/v1"

// NoteSlowdowns records the lasting slowdowns that are in force, by site.
func (p *Port) NoteSlowdowns(slowdowns map[string]*v1.Slowdown) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.traffic.AddSlowdowns(slowdowns)
}
