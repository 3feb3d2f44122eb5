package up

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// A run starts with the providers that answer. Any other may have instances of the user, or of another copy of the
// folder, so it is withheld from the worker and the auditor until a listing rules that out.

// spread returns every place in which the Pool file may want an instance.
func (found findings) spread() (all []v1.SpreadEntry) {
	for _, e := range found.entries {
		if e.Pool != nil {
			all = append(all, e.Pool.Spec.Entries()...)
		} else {
			all = append(all, v1.SpreadEntry{Provider: e.Proxy.Spec.Provider})
		}
	}
	return all
}

// isInPoolFile reports whether b is a current backend that the Pool file names.
func (found findings) isInPoolFile(b statedir.Backend) bool {
	return b.Current && slices.ContainsFunc(found.spread(), func(e v1.SpreadEntry) bool { return e.Provider == b.Name })
}

// wanted returns the current backends that the Pool file names, or all if it names none of them.
func (found findings) wanted() []inventory.Backend {
	isUnused := func(b inventory.Backend) bool { return !found.isInPoolFile(b.Backend) }
	named := slices.DeleteFunc(found.existing.Current(), isUnused)
	if len(named) == 0 {
		return found.existing.Current()
	}
	return named
}

// primaryErr returns the failures of the providers that the Pool file uses other than as a standby.
func (found findings) primaryErr() (err error) {
	spread := found.spread()
	for _, b := range found.existing.Current() {
		if slices.ContainsFunc(spread, func(e v1.SpreadEntry) bool { return e.Provider == b.Name && !e.Standby }) {
			err = errors.Join(err, b.Failure())
		}
	}
	return err
}

// checkAnyAnswers fails if none of the providers that could create an instance has been listed. One is enough, so the
// error is worth a retry if that of any provider is.
func (found findings) checkAnyAnswers() error {
	var passing, lasting error
	for _, b := range found.wanted() {
		switch {
		case b.CreatesNothing:
		case b.Err == nil:
			return nil
		case retry.MayPass(b.Err):
			passing = errors.Join(passing, b.Failure())
		default:
			lasting = errors.Join(lasting, b.Failure())
		}
	}
	if passing != nil && lasting != nil {
		return fmt.Errorf("%w\n%s", passing, lasting.Error())
	}
	return cmp.Or(passing, lasting)
}

// checkEnoughForRun is checkListing for a run that has found no instance.
func (found findings) checkEnoughForRun() error {
	for _, b := range found.existing.Backends {
		// The record of a former provider is all that leads to its instances, so a run must not drop it unverified.
		if !b.Current && b.Err != nil {
			return b.Failure()
		}
	}
	// A database expects its members on the primary providers, and cannot tell without them whether those still exist.
	if err := found.primaryErr(); err != nil && found.hasFleet {
		return err
	}
	return cmp.Or(found.checkAnyAnswers(), found.existing.PendingErr())
}

// checkProviderNames fails if the Pool file of a new fleet names only providers that do not exist.
func (found findings) checkProviderNames(backends []statedir.Backend, providersFile string) error {
	spread := found.spread()
	if found.hasFleet || len(spread) == 0 || slices.ContainsFunc(backends, found.isInPoolFile) {
		return nil
	}
	return fmt.Errorf("%s: provider %q is not in %s; correct the name, or add the provider",
		folder.PoolFile, spread[0].Provider, providersFile)
}

// checkCeilings fails if maxInstances forbids every instance that the fleet could want.
func (found findings) checkCeilings(providersFile string) (err error) {
	backends := found.wanted()
	if found.hasFleet { // it may have Pools that the file lacks
		backends = found.existing.Current()
	}
	for _, b := range backends {
		if !b.CreatesNothing {
			return nil
		}
		err = errors.Join(err, fmt.Errorf("%s: provider %q has maxInstances: 0, so the run cannot get an exit; raise it",
			providersFile, b.Name))
	}
	return err
}

// flagProviders must precede SaveBeforeRun, which puts the flags in force.
func (f *Fleet) flagProviders(before statedir.BeforeRun) error {
	isFirstRun := f.decidesOwnership()
	if isFirstRun {
		if err := f.state.ClearProviderFlags(); err != nil {
			return err
		}
	}
	if before == statedir.HadInstances { // the fleet is the user's, and runs as under "up"
		return nil
	}

	flags := f.state.ProviderFlags()
	for _, b := range f.found.existing.Current() {
		if isFirstRun {
			if err := flags.Set(b.Name, supervision.Unused); err != nil {
				return err
			}
		}
		if b.Err == nil {
			continue
		}
		if err := flags.Set(b.Name, supervision.Withheld); err != nil {
			return err
		}
		f.logf("starting without provider %q, until it can be listed", b.Name)
	}
	f.releaseProviders(f.found.existing)
	return nil
}

func (f *Fleet) isWithheld(provider string) bool {
	return f.state.ProviderFlags().Has(provider, supervision.Withheld)
}

// releaseProviders lets the fleet use the withheld providers that l covers. If runs have never used one, any instance
// there is someone else's, and the provider stays withheld.
func (f *Fleet) releaseProviders(l inventory.Listing) {
	flags := f.state.ProviderFlags()
	instances := l.Instances()
	for _, b := range l.Current() {
		if b.Err != nil || !f.isWithheld(b.Name) {
			continue
		}
		hasInstances := slices.ContainsFunc(instances, func(r inventory.Resource) bool { return r.Provider.Name == b.Name })
		isOccupied := hasInstances || len(b.Pending) > 0
		if isOccupied && flags.Has(b.Name, supervision.Unused) {
			continue
		}
		if err := flags.Clear(b.Name, supervision.Withheld); err != nil {
			f.logf("warning: cannot record that provider %q may be used; retrying: %v", b.Name, err)
		}
	}
}
