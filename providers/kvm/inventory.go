package kvm

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

// leftoverKind is the Leftover.Kind of volumes without a domain.
const leftoverKind = "volume"

// maxConcurrentReads limits parallel domain reads per host. Reads run in parallel because an
// unresponsive guest agent blocks one for seconds.
const maxConcurrentReads = 8

func (p *Provider) readInstance(c rpcClient, h *host, dom libvirt.Domain) (*providers.Instance, error) {
	text, err := c.DomainGetXMLDesc(dom, 0)
	if err != nil {
		return nil, err
	}
	d, err := parseDomain(text)
	if err != nil {
		return nil, err
	}
	return p.readStatus(c, h, dom, d)
}

// readStatus builds an Instance from d and the domain's current state and address.
func (p *Provider) readStatus(c rpcClient, h *host, dom libvirt.Domain, d domainInfo) (*providers.Instance, error) {
	state, reason, err := c.DomainGetState(dom, 0)
	if err != nil {
		return nil, err
	}
	i := d.marks.instance(formatID(h.Name, dom.Name))
	i.Region = h.Region
	i.Zone = cmp.Or(h.Zone, h.Name)
	v := domainStatus{state, reason, d.marks, time.Now()}.toInstanceStatus()
	i.State = v.state
	i.Reason = v.reason
	if !v.running {
		return &i, nil
	}
	result, err := h.addressFinder(d).find(c, dom, func(addrs []netip.Addr) []netip.Addr {
		return filterByNewestLease(c, d, addrs)
	})
	switch {
	case err != nil:
		return nil, err
	case result.addr.IsValid():
		i.IP = result.addr.String()
	default:
		i.State = providers.StateProvisioning
		i.Reason = result.reason
	}
	return &i, nil
}

func (m marks) instance(id string) providers.Instance {
	i := providers.Instance{
		ID: id, UID: m.UID, Installation: m.Installation, Owner: m.Owner, SpecMark: m.Spec, CreatedAt: parseTime(m.CreatedAt),
	}
	if m.Managed != providers.MarkManagedYes { // the other marks are invalid without this one
		i.UID = ""
		i.Installation = ""
		i.Owner = ""
		i.SpecMark = ""
	}
	return i
}

func (h *host) addressFinder(d domainInfo) addressFinder {
	f := addressFinder{nics: d.nics}
	if allowed, err := netip.ParsePrefix(h.AddressRange); err == nil {
		f.allowed = allowed
	}
	return f
}

// filterByNewestLease narrows addrs to the latest DHCP lease, if the leases can be read.
func filterByNewestLease(c rpcClient, d domainInfo, addrs []netip.Addr) []netip.Addr {
	for _, n := range d.nics {
		if n.network == "" {
			continue
		}
		network, err := c.NetworkLookupByName(n.network)
		if err != nil {
			continue
		}
		leases, _, err := c.NetworkGetDhcpLeases(network, libvirt.OptString{n.mac}, 1, 0)
		if err == nil {
			addrs = newestLease(leases, addrs)
		}
	}
	return addrs
}

// Inventory lists this installation's instances and leftover volumes on all hosts. Hosts that
// cannot be listed are reported in Omitted. It fails if no host can be listed.
func (p *Provider) Inventory(ctx context.Context) (providers.Inventory, error) {
	inventory, err := p.inventory(ctx)
	if err != nil {
		return providers.Inventory{}, p.fail(ctx, providers.OpList, "", err)
	}
	p.reporter.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, "kvm list",
		slog.Int("instances", len(inventory.Instances)), slog.Int("leftovers", len(inventory.Leftovers)),
		slog.Int("omitted", len(inventory.Omitted)))
	return inventory, nil
}

func (p *Provider) inventory(ctx context.Context) (providers.Inventory, error) {
	var inv providers.Inventory
	if ctx.Err() != nil {
		return inv, context.Cause(ctx)
	}
	parts, errs := mapHosts(p.hosts, func(h *host) (providers.Inventory, error) { return p.listHost(ctx, h) })
	anyListed := false
	for i, h := range p.hosts {
		if errs[i] != nil {
			inv.Omitted = append(inv.Omitted, location(h.Name))
			continue
		}
		anyListed = true
		inv.Instances = append(inv.Instances, parts[i].Instances...)
		inv.Leftovers = append(inv.Leftovers, parts[i].Leftovers...)
		inv.Omitted = append(inv.Omitted, parts[i].Omitted...)
	}
	if !anyListed || ctx.Err() != nil {
		return inv, joinErrors(providers.OpList, errs)
	}
	for i, h := range p.hosts {
		if errs[i] != nil {
			p.logOmitted(ctx, location(h.Name), h.Name, errs[i])
		}
	}
	return inv, nil
}

func (p *Provider) logOmitted(ctx context.Context, omitted, host string, err error) {
	p.reporter.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, "kvm list is incomplete", slog.String("omitted", omitted),
		slog.String("host", host), slog.String("error", err.Error()))
}

func (p *Provider) listHost(ctx context.Context, h *host) (inv providers.Inventory, err error) {
	c := p.client(ctx, h, h.link.Do)
	doms, _, err := c.ConnectListAllDomains(1, 0)
	if err != nil {
		return inv, err
	}
	hasDomain := map[string]bool{}
	for _, dom := range doms {
		hasDomain[dom.Name] = true
	}
	inv, err = p.listDomains(ctx, h, doms)
	if err != nil {
		return inv, err
	}
	leftovers, err := p.leftovers(ctx, c, h, hasDomain)
	if err != nil { // leftovers can wait for the next listing
		p.logOmitted(ctx, "volumes of "+location(h.Name), h.Name, err)
		if isConnFailure(err) {
			return inv, err
		}
	}
	inv.Leftovers = leftovers
	return inv, nil
}

// listDomains reads doms and reports unreadable ones in Omitted. It returns an error if the
// connection fails for all of them.
func (p *Provider) listDomains(ctx context.Context, h *host, doms []libvirt.Domain) (
	inv providers.Inventory, err error,
) {
	found, errs := make([]*providers.Instance, len(doms)), make([]error, len(doms))
	slots := make(chan struct{}, maxConcurrentReads)
	var wg sync.WaitGroup
	for i, dom := range doms {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			found[i], errs[i] = p.readIfOwned(p.client(withNameAttr(ctx, dom.Name), h, h.link.Do), h, dom)
		})
	}
	wg.Wait()

	connFailures := 0
	for i, dom := range doms {
		id := formatID(h.Name, dom.Name)
		switch {
		case errs[i] == nil && found[i] != nil:
			inv.Instances = append(inv.Instances, *found[i])
		case errs[i] == nil || isNoDomain(errs[i]): // foreign, or deleted since the listing
		default:
			if isConnFailure(errs[i]) {
				connFailures++
			}
			inv.Omitted = append(inv.Omitted, id)
			p.logOmitted(ctx, id, h.Name, errs[i])
		}
	}

	if connFailures > 0 && connFailures == len(doms) {
		return providers.Inventory{}, errs[0]
	}
	return inv, nil
}

// readIfOwned returns dom as an Instance, or nil if it does not belong to this installation.
func (p *Provider) readIfOwned(c rpcClient, h *host, dom libvirt.Domain) (*providers.Instance, error) {
	text, err := c.DomainGetXMLDesc(dom, 0)
	if err != nil {
		return nil, err
	}
	d, err := parseDomain(text)
	if err != nil {
		return nil, err
	}
	if !d.marks.ownedBy(p.installation) || !providerkit.IsDNSLabel(dom.Name) {
		return nil, nil // a foreign domain is not an error
	}
	return p.readStatus(c, h, dom, d)
}

// leftovers returns this installation's volumes that have no domain and are too old to belong to
// a Create in progress.
func (p *Provider) leftovers(ctx context.Context, c rpcClient, h *host, hasDomain map[string]bool) (
	leftovers []providers.Leftover, err error,
) {
	pool, err := c.StoragePoolLookupByName(h.Pool)
	if err != nil {
		return nil, err
	}
	vols, _, err := c.StoragePoolListAllVolumes(pool, 1, 0)
	if err != nil {
		return nil, err
	}

	for _, vol := range vols {
		volMarks, ok := parseVolumeMarks(vol.Name)
		if !ok || volMarks.installation != p.installation || hasDomain[volMarks.name] {
			continue
		}
		last, err := lastModified(c, volMarks.name, vol, vols)
		if err != nil {
			return leftovers, err
		}
		mayBeCreating := !last.IsZero() && time.Since(last) < startWindow
		if mayBeCreating && !upkeep.IsStopped(ctx) {
			continue
		}
		leftovers = append(leftovers, providers.Leftover{
			ID: formatID(h.Name, volMarks.name), Kind: leftoverKind, UID: volMarks.uid, Installation: volMarks.installation,
			Owner: volMarks.owner, CreatedAt: last,
		})
	}
	return leftovers, nil
}

// lastModified returns the latest modification time of an instance's volumes. The marks volume
// alone is not enough, because a Create in progress may be reusing an old one.
func lastModified(c rpcClient, name string, marked libvirt.StorageVol, vols []libvirt.StorageVol) (
	last time.Time, err error,
) {
	for _, vol := range vols {
		if vol.Name != marked.Name && !slices.Contains([]string{overlayName(name), seedName(name)}, vol.Name) {
			continue
		}
		text, err := c.StorageVolGetXMLDesc(vol, 0)
		if isNoVolume(err) {
			continue
		}
		if err != nil {
			return last, err
		}
		if modTime := parseUnixTime(volumeModTime(text)); modTime.After(last) {
			last = modTime
		}
	}
	return last, nil
}

// parseUnixTime parses libvirt's "seconds[.nanoseconds]". Invalid input gives the zero time.
func parseUnixTime(text string) time.Time {
	seconds, fraction, _ := strings.Cut(text, ".")
	s, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil || s <= 0 {
		return time.Time{}
	}
	n, err := strconv.ParseInt(fraction, 10, 64)
	if err != nil {
		n = 0
	}
	return time.Unix(s, n).UTC()
}
