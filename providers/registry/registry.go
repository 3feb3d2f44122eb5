// Package registry builds named providers from a providers file. LoadFile and Build do so once;
// Live also reloads the file while calls are in flight.
package registry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// Options configures Build.
type Options struct {
	Installation string // DNS label; the mark on every instance
	Entries      []Entry
	Factories    []Factory // one for every known type
	// Decorate, if not nil, wraps each new provider. The wrapper should implement Unwrap, or
	// optional interfaces are hidden.
	Decorate func(name, typ string, p providers.Provider) providers.Provider
	// Instrument, if not nil, wraps each new provider outside Decorate and the ceiling of maxInstances, so it also sees
	// the creates that the ceiling refuses. The wrapper must implement Unwrap.
	Instrument func(name string, p providers.Provider) providers.Provider

	// The arguments of ceiling.NewLedger.
	ledgerDir string
	isBlind   bool
}

// Set is an immutable collection of named providers.
type Set struct {
	handles map[string]*handle
	text    []byte // of the providers file, if a Live has read it
}

// Build constructs a provider for every entry. Constructors do not contact backends, so any
// error is a configuration error. On error, the providers built so far are closed.
func Build(ctx context.Context, opts Options) (*Set, error) { return build(ctx, opts, &Set{}) }

// build is like Build but reuses the unchanged providers of prevSet, which it never modifies.
func build(ctx context.Context, opts Options, prevSet *Set) (*Set, error) {
	if !providerkit.IsDNSLabel(opts.Installation) {
		return nil, fmt.Errorf("installation: %s", invalidName(opts.Installation))
	}
	if err := errors.Join(checkTypes(opts.Factories), checkNames(opts.Entries)); err != nil {
		return nil, err
	}
	set := &Set{handles: map[string]*handle{}}
	for i, entry := range opts.Entries {
		prev := prevSet.handles[entry.Name]
		if prev.upToDate(entry, prev.files().digests()) {
			set.handles[entry.Name] = prev
			continue
		}
		h, err := opts.buildEntry(ctx, i, prev)
		if err != nil {
			return nil, errors.Join(err, set.releaseExcept(prevSet))
		}
		set.handles[entry.Name] = h
	}
	return set, nil
}

// buildEntry constructs entry i. prev is the provider that it replaces, or nil.
func (o Options) buildEntry(ctx context.Context, i int, prev *handle) (*handle, error) {
	entry := o.Entries[i]
	index := slices.IndexFunc(o.Factories, func(f Factory) bool { return f.Type() == entry.Type })
	if index < 0 {
		return nil, fmt.Errorf("%s: %q is not a provider type; known types: %s",
			entry.keyPosition(i, keyType), entry.Type, strings.Join(types(o.Factories), ", "))
	}

	h, err := construct(ctx, o.Factories[index], Env{Name: entry.Name, Installation: o.Installation}, entry, prev)
	if err != nil {
		return nil, entry.buildError(i, err)
	}

	if o.Decorate != nil {
		h.provider = o.Decorate(entry.Name, entry.Type, h.inner)
	}
	instrument := func(p providers.Provider) providers.Provider {
		if o.Instrument == nil {
			return p
		}
		return o.Instrument(entry.Name, p)
	}
	if entry.maxInstances == nil {
		h.provider = instrument(h.provider)
	} else {
		h.ledger = o.ledgerFor(entry.Name, prev)
		h.provider = ceiling.Attach(h.provider, entry.Name, *entry.maxInstances, h.ledger).Within(instrument)
	}
	if entry.prices != nil {
		h.provider = price.Attach(h.provider, *entry.prices)
	}
	return h, nil
}

// ledgerFor keeps the ledger of the provider that is replaced, whose creates may still be under way.
func (o Options) ledgerFor(name string, prev *handle) *ceiling.Ledger {
	if prev != nil && prev.ledger != nil {
		return prev.ledger
	}
	return ceiling.NewLedger(o.ledgerDir, name, o.isBlind)
}

// Lookup returns the named provider and whether it is configured.
func (s *Set) Lookup(name string) (providers.Provider, bool) {
	h, ok := s.handles[name]
	if !ok {
		return nil, false
	}
	return h.provider, true
}

// Names returns the configured names in alphabetical order.
func (s *Set) Names() []string { return slices.Sorted(maps.Keys(s.handles)) }

// Close closes each provider once its in-flight calls finish. Call it only once.
func (s *Set) Close() error { return s.releaseExcept(&Set{}) }

// releaseExcept releases the providers that s does not share with other.
func (s *Set) releaseExcept(other *Set) error {
	var errs []error
	for _, name := range s.Names() {
		if h := s.handles[name]; h != other.handles[name] {
			errs = append(errs, h.release())
		}
	}
	return errors.Join(errs...)
}

// checkTypes rejects invalid, reserved and duplicate type names.
func checkTypes(factories []Factory) error {
	names := types(factories)
	for i, name := range names {
		switch {
		case !providerkit.IsDNSLabel(name):
			return fmt.Errorf("provider type: %s", invalidName(name))
		case name == keyName || name == keyType:
			return fmt.Errorf("provider type: %q is reserved", name)
		case i > 0 && name == names[i-1]:
			return fmt.Errorf("provider type: %q has two factories", name)
		}
	}
	return nil
}

func types(factories []Factory) []string {
	names := make([]string, 0, len(factories))
	for _, f := range factories {
		names = append(names, f.Type())
	}
	slices.Sort(names)
	return names
}
