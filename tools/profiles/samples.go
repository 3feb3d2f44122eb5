package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
)

// typeProfile is a provider type and its profile.
type typeProfile struct {
	Type    string
	Profile providers.Profile
}

// loadProfiles returns the profile of every registered type, in factory order. A profile may depend
// on configuration, so each provider is built from its sample. Constructors do not dial, so no
// backend is needed.
func loadProfiles(ctx context.Context, root string) ([]typeProfile, error) {
	var profiles []typeProfile
	for _, f := range all.Factories() {
		profile, err := profileOf(ctx, root, f)
		if err != nil {
			return nil, fmt.Errorf("type %q: %w", f.Type(), err)
		}
		profiles = append(profiles, typeProfile{Type: f.Type(), Profile: profile})
	}
	return profiles, nil
}

func profileOf(ctx context.Context, root string, f registry.Factory) (profile providers.Profile, _ error) {
	path := filepath.Join(root, "docs", "samples", f.Type(), "providers.yaml")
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
