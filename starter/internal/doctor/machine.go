package doctor

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/egressfleet/egressfleet/internal/base/localhost"
	"github.com/egressfleet/egressfleet/providers/shared/sourceranges"
	"github.com/egressfleet/egressfleet/providers/shared/traits"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// checkAccess names the files that another user has left, as root does under sudo.
func (d *Doctor) checkAccess() {
	if denied, ok := errors.AsType[*folder.AccessError](d.config.CheckAccess()); ok {
		d.add("", failed("file owners", denied.Problem, denied.Fix))
	}
}

func (d *Doctor) checkAuthorities() {
	if localhost.LacksAuthorities(d.opts.roots) {
		d.add("", warning("CA certificates", localhost.ErrNoAuthorities.Problem, localhost.ErrNoAuthorities.Fix))
	}
}

// checkDirectConnections is for providers without a managed firewall. For the others, checkSourceRanges says the same.
func (d *Doctor) checkDirectConnections(address func() (netip.Addr, error)) {
	isUnchecked := func(b *backend) bool {
		isUsed := b.provider != nil && d.selected(b.entry.Name)
		return isUsed && !traits.Of(b.entry.Type).OnThisMachine && sourceranges.Of(b.provider) == nil
	}
	if !localhost.HasProxyFor(d.target.Address()) || !slices.ContainsFunc(d.backends, isUnchecked) {
		return
	}
	if _, err := address(); errors.Is(err, localhost.ErrNeedsDirect) {
		message, fix := describeLookup(err)
		d.add("", warning("direct connections", message, fix))
	}
}
