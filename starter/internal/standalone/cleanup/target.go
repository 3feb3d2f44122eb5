package cleanup

import (
	"slices"

	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/recorder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// target is a backend that a cleaner sweeps.
type target struct {
	statedir.Backend
	own    bool              // the dev directory's own provider, which no other shares
	listed map[string]string // the UIDs of this directory's instances that it has shown, by ID
	err    error             // why it is unverified
}

// targets returns every backend of the directory, newest first.
func (c *cleaner) targets() (targets []*target) {
	if c.shared && c.state.Has(statedir.InstancesDir) {
		e := recorder.OwnProvider(c.state)
		backend := statedir.Backend{Name: e.Name, Location: c.types.Location(e, ""), Entries: []registry.Entry{e}}
		targets = append(targets, &target{Backend: backend, own: true, listed: map[string]string{}})
	}
	for _, b := range c.record.Backends() {
		isOwn := slices.ContainsFunc(targets, func(t *target) bool {
			return t.own && t.Name == b.Name && t.Location == b.Location
		})
		if !isOwn {
			targets = append(targets, &target{Backend: b, listed: map[string]string{}})
		}
	}
	return targets
}
