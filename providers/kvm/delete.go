package kvm

import (
	"context"

	"github.com/digitalocean/go-libvirt"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

func (p *Provider) delete(ctx context.Context, id string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	hostName, name, err := parseID(id)
	if err != nil {
		return err
	}
	h, err := p.host(hostName)
	if err != nil {
		return providerkit.Permanentf("%w", &providers.LeftBehindError{Place: "host " + hostName})
	}
	release, err := p.lockName(ctx, name)
	if err != nil {
		return err
	}
	defer release()
	return p.remove(p.client(withNameAttr(ctx, name), h, h.link.Do), h, name)
}

// remove deletes the domain, then its disks, and the marks volume last. Every step ignores
// missing resources, so an interrupted call can be repeated.
func (p *Provider) remove(c rpcClient, h *host, name string) error {
	d, err := p.lookup(c, h, name)
	if err != nil && !isNoDomain(err) {
		return err
	}
	pool := h.Pool
	if d != nil {
		if !d.marks.ownedBy(p.installation) {
			return providerkit.Permanentf("refusing to delete domain %q on host %s: expected installation %q, found %q",
				name, h.Name, p.installation, d.marks.Installation)
		}
		if d.marks.Pool != "" {
			pool = d.marks.Pool
		}
		if err := undefine(c, d.dom); err != nil {
			return err
		}
	}
	storage, err := c.StoragePoolLookupByName(pool)
	if err != nil {
		return err
	}
	return p.removeVolumes(c, storage, name, d != nil)
}

// undefine stops a domain and removes its definition.
func undefine(c rpcClient, dom libvirt.Domain) error {
	if err := c.DomainDestroyFlags(dom, 0); err != nil && !isNoDomain(err) && !isNotRunning(err) {
		return err
	}
	flags := undefineAll
	for {
		err := c.DomainUndefineFlags(dom, flags)
		if err == nil || isNoDomain(err) {
			return nil
		}
		supported, retry := dropUnsupportedFlags(flags, err)
		if !retry {
			return err
		}
		flags = supported
	}
}

// undefineAll covers all auxiliary state that would make libvirt refuse to undefine a domain.
const undefineAll = libvirt.DomainUndefineManagedSave | libvirt.DomainUndefineSnapshotsMetadata |
	libvirt.DomainUndefineNvram | libvirt.DomainUndefineCheckpointsMetadata | libvirt.DomainUndefineTpm

// dropUnsupportedFlags clears the flags that err rejects and reports whether any were set. A
// libvirt too old to know a flag has no such state to remove.
func dropUnsupportedFlags(flags libvirt.DomainUndefineFlagsValues, err error) (
	libvirt.DomainUndefineFlagsValues, bool,
) {
	unknown, ok := unknownFlags(err)
	supported := flags &^ libvirt.DomainUndefineFlagsValues(unknown) //nolint:gosec // 32 bits were parsed
	return supported, ok && supported != flags
}

// removeVolumes deletes an instance's volumes. Unless a domain already proved ownership (owned),
// it requires a marks volume of this installation.
func (p *Provider) removeVolumes(c rpcClient, pool libvirt.StoragePool, name string, owned bool) error {
	toDelete, owner, err := findMarksVolumes(c, pool, name)
	if err != nil {
		return err
	}
	if !owned && owner != p.installation {
		return nil
	}
	for _, volume := range []string{overlayName(name), seedName(name)} {
		vol, err := c.StorageVolLookupByName(pool, volume)
		if isNoVolume(err) {
			continue
		}
		if err != nil {
			return err
		}
		toDelete = append([]libvirt.StorageVol{vol}, toDelete...)
	}
	for _, vol := range toDelete {
		if err := c.StorageVolDelete(vol, 0); err != nil && !isNoVolume(err) {
			return err
		}
	}
	return nil
}

// findMarksVolumes returns an instance's marks volumes and the installation they record.
func findMarksVolumes(c rpcClient, pool libvirt.StoragePool, name string) (
	matches []libvirt.StorageVol, installation string, err error,
) {
	vols, _, err := c.StoragePoolListAllVolumes(pool, 1, 0)
	for _, vol := range vols {
		if h, ok := parseVolumeMarks(vol.Name); ok && h.name == name {
			matches, installation = append(matches, vol), h.installation
		}
	}
	return matches, installation, err
}
