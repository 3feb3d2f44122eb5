package manual

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
)

// Every provider type has these files in docs/samples/<type>.
const (
	SampleProviders = "providers.yaml"
	SampleProxy     = "proxy.yaml"
)

// Sample returns the path of a provider type's sample file.
func Sample(root, typ, file string) string { return filepath.Join(root, "docs", "samples", typ, file) }

// Typed is a provider type and its profile.
type Typed struct {
	Type    string
	Profile providers.Profile
}

// Profiles returns the profile of every registered type, in factory order. A profile may depend
// on configuration, so each provider is built from its sample. Constructors do not dial, so no
// backend is needed.
func Profiles(ctx context.Context, root string) ([]Typed, error) {
	var profiles []Typed
	for _, f := range all.Factories() {
		profile, err := profileOf(ctx, root, f)
		if err != nil {
			return nil, fmt.Errorf("type %q: %w", f.Type(), err)
		}
		profiles = append(profiles, Typed{Type: f.Type(), Profile: profile})
	}
	return profiles, nil
}

func profileOf(ctx context.Context, root string, f registry.Factory) (profile providers.Profile, _ error) {
	path := Sample(root, f.Type(), SampleProviders)
	entries, err := registry.LoadFile(path)
	if err != nil {
		return profile, err
	}
	for _, e := range entries {
		if e.Type != f.Type() {
			return profile, fmt.Errorf("%s: %q has the wrong type %q", path, e.Name, e.Type)
		}
	}
	if len(entries) == 0 {
		return profile, fmt.Errorf("%s: has no provider", path)
	}
	p, err := f.Build(ctx, registry.Env{Name: entries[0].Name, Installation: "sample"}, entries[0].Block)
	if err != nil {
		return profile, fmt.Errorf("%s: %w", path, err)
	}
	profiler, ok := providers.As[providers.Profiler](p)
	if !ok {
		return profile, fmt.Errorf("%s: the provider is not a providers.Profiler", path)
	}
	return profiler.Profile(), providers.Close(p)
}
