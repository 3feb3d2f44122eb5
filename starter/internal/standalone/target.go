package standalone

import (
	"reflect"
	"slices"

	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// target is one location at which a provider name has pointed.
type target struct {
	name, location string
	workDir        string
	entries        []registry.Entry // the versions of its settings, newest first
	own            bool             // the dev directory's own provider, which no other shares
	listed         map[string]bool  // the IDs of this directory that it has shown
	err            error            // why it is unverified
}

// targets returns every backend of the directory, newest first.
func (c *cleaner) targets() (targets []*target) {
	add := func(e registry.Entry, workDir string) *target {
		where := statedir.Location(e, workDir)
		n := slices.IndexFunc(targets, func(t *target) bool {
			return t.name == e.Name && t.location == where && (t.own || t.workDir == workDir)
		})
		if n < 0 {
			n = len(targets)
			targets = append(targets, &target{name: e.Name, location: where, workDir: workDir, listed: map[string]bool{}})
		}
		t := targets[n]
		if !slices.ContainsFunc(t.entries, func(other registry.Entry) bool { return reflect.DeepEqual(e, other) }) {
			t.entries = append(t.entries, e)
		}
		return t
	}
	if c.shared && c.state.Has(statedir.InstancesDir) {
		add(ownProvider(c.state), "").own = true
	}
	for _, f := range slices.Backward(c.record.Files) {
		for _, e := range f.Entries {
			add(e, f.WorkDir)
		}
	}
	return targets
}
