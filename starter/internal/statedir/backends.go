package statedir

import (
	"reflect"
	"slices"

	"github.com/egressfleet/egressfleet/providers/registry"
)

// Backend is one location at which a provider name has pointed.
type Backend struct {
	Name     string
	Location string
	WorkDir  string
	Entries  []registry.Entry // the versions of its settings, newest first
	Current  bool             // the newest providers file has it
}

// Backends returns every backend of the record, newest first.
func (r *Record) Backends() (backends []Backend) {
	for i, f := range slices.Backward(r.Files) {
		for _, e := range f.Entries {
			location := r.types.Location(e, f.WorkDir)
			n := slices.IndexFunc(backends, func(b Backend) bool {
				return b.Name == e.Name && b.Location == location && b.WorkDir == f.WorkDir
			})
			if n < 0 {
				n = len(backends)
				backends = append(backends, Backend{
					Name: e.Name, Location: location, WorkDir: f.WorkDir, Current: i == len(r.Files)-1,
				})
			}
			b := &backends[n]
			if !slices.ContainsFunc(b.Entries, func(other registry.Entry) bool { return reflect.DeepEqual(e, other) }) {
				b.Entries = append(b.Entries, e)
			}
		}
	}
	for _, b := range backends {
		n := slices.IndexFunc(r.read, func(e registry.Entry) bool { return e.Name == b.Name })
		if b.Current && n >= 0 {
			b.Entries[0] = r.read[n]
		}
	}
	return backends
}

// Merge adds the providers files of other that r lacks, as its oldest.
func (r *Record) Merge(other *Record) {
	lacking := slices.DeleteFunc(slices.Clone(other.Files), func(f ProvidersCopy) bool {
		return slices.ContainsFunc(r.Files, func(own ProvidersCopy) bool { return r.same(own, f) })
	})
	r.Files = append(lacking, r.Files...)
}

func (r *Record) same(a, b ProvidersCopy) bool {
	return reflect.DeepEqual(r.withoutSecrets(a), r.withoutSecrets(b))
}
