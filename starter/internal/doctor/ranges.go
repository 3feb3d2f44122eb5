package doctor

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/egressfleet/egressfleet/internal/base/localhost"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/providers/shared/sourceranges"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

func (d *Doctor) lookUpAddress(ctx context.Context) (netip.Addr, error) {
	if d.target.IsZero() {
		return netip.Addr{}, errors.New("there is no health.target to ask")
	}
	return sourceranges.Lookup(ctx, d.target.Address(), d.opts.roots)
}

// describeLookup returns the text of a failed lookup, and its fix. It blames the target only if this machine has no
// fault that explains the failure.
func describeLookup(err error) (message, fix string) {
	if fault, ok := errors.AsType[*localhost.Fault](err); ok {
		return err.Error() + "; " + fault.Problem, fault.Fix
	}
	return err.Error(), fmt.Sprintf("set health.target in %s to a server that responds with the client's address, "+
		"such as %s", folder.SettingsFile, folder.DefaultHealthTarget)
}

// checkSourceRanges reports whether set admits address, which is unknown if lookupErr is not nil.
func checkSourceRanges(
	set *providers.SourceRanges, address netip.Addr, lookupErr error, file string,
) providers.Finding {
	const subject = "sourceRanges"
	fixed := set.Fixed()
	switch {
	case lookupErr != nil && set.IsAuto():
		message, fix := describeLookup(lookupErr)
		return failed(subject, "auto cannot learn this machine's address: "+message, fix)
	case slices.ContainsFunc(fixed, func(p netip.Prefix) bool { return p.Bits() == 0 }):
		return warning(subject, "it admits the whole internet", "list only your clients, or auto, in "+file)
	case lookupErr != nil:
		message, fix := describeLookup(lookupErr)
		return unknown(subject, "this machine's address is unknown: "+message, fix)
	case set.IsAuto(), sourceranges.Contain(fixed, address):
		return diagnosis.Pass(subject, fmt.Sprintf("it admits this machine, %s as health.target sees it", address))
	}
	f := failed(subject, fmt.Sprintf("%v does not admit this machine, %s", fixed, address),
		fmt.Sprintf("add %s/32 or auto in %s", address, file))
	if slices.ContainsFunc(fixed, func(p netip.Prefix) bool { return p.Addr().IsPrivate() }) {
		f.Result = providers.FindingWarning
		f.Fix = f.Fix + ", unless this machine reaches the proxies over a private network"
	}
	return f
}
