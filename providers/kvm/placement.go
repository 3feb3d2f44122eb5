package kvm

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"sync"

	"github.com/digitalocean/go-libvirt"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// capacity is a host's available and total memory and pool space, in bytes.
type capacity struct {
	memory, memoryTotal uint64
	pool, poolTotal     uint64
}

// checkFit returns a quota error if m does not fit on host h. Disks are thin-provisioned, so the
// pool needs only the smaller of the reserve and the disk size.
func (s settings) checkFit(h string, free capacity, m machine) error {
	disk := s.poolReserve
	if m.disk > 0 {
		disk = min(disk, m.disk)
	}
	switch {
	case free.memory < m.memory+s.memoryReserve:
		return providerkit.Quotaf("host %s has %d MiB of memory available; the guest needs %d MiB plus a reserve of %d MiB",
			h, free.memory>>20, m.memory>>20, s.memoryReserve>>20)
	case free.pool < disk:
		return providerkit.Quotaf("host %s has %d MiB free in its pool; %d MiB is required", h, free.pool>>20, disk>>20)
	default:
		return nil
	}
}

// candidate is a host with enough capacity for an instance.
type candidate struct {
	host     *host
	capacity capacity
}

// choose picks a host by rendezvous hashing, weighted by available memory. The choice for a name
// is stable under small changes in memory, and concurrent creates that see the same figures
// still spread across hosts.
func choose(name string, candidates []candidate) candidate {
	best, bestScore := candidate{}, math.Inf(-1)
	for _, c := range candidates {
		if score := rendezvousScore(name, c.host.Name, c.capacity.memory); score > bestScore {
			best, bestScore = c, score
		}
	}
	return best
}

func rendezvousScore(name, host string, weight uint64) float64 {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(name + "\x00" + host)) // never fails
	mixed := hash.Sum64()
	mixed ^= mixed >> 33
	mixed *= 0xff51afd7ed558ccd // MurmurHash3 finaliser: FNV's high bits vary little for similar names
	mixed ^= mixed >> 33
	const steps = 1 << 53 // float64 precision
	unit := (float64(mixed>>11) + 0.5) / steps
	return -float64(weight+1) / math.Log(unit)
}

// place picks the host of a new instance. Retired hosts get none.
func (p *Provider) place(ctx context.Context, plan createPlan) (*host, error) {
	var active []*host
	for _, h := range plan.hosts {
		if !h.Retired {
			active = append(active, h)
		}
	}
	if len(active) == 0 {
		return nil, providerkit.Permanentf("placement: all hosts matching zone %q and region %q are retired",
			plan.Placement.Zone, plan.Placement.Region)
	}
	capacities, errs := mapHosts(active, func(h *host) (capacity, error) { return p.capacityFor(ctx, h, plan.machine) })
	var fit []candidate
	for i, h := range active {
		if errs[i] == nil {
			fit = append(fit, candidate{h, capacities[i]})
		}
	}
	if len(fit) > 0 {
		return choose(plan.Name, fit).host, nil
	}
	return nil, joinErrors(providers.OpCreate, errs)
}

// capacityFor returns h's capacity, or an error if m does not fit. It refreshes the pool before
// failing, because libvirt caches free space and misses files deleted by other programs.
func (p *Provider) capacityFor(ctx context.Context, h *host, m machine) (capacity, error) {
	c := p.client(ctx, h, h.link.Do)
	free, err := readCapacity(c, h.Pool)
	if err != nil {
		return free, err
	}
	fitErr := p.settings.checkFit(h.Name, free, m)
	if fitErr == nil {
		return free, nil
	}
	pool, err := c.StoragePoolLookupByName(h.Pool)
	if err != nil {
		return free, err
	}
	if c.StoragePoolRefresh(pool, 0) != nil {
		return free, fitErr // libvirt refuses to refresh while a volume is being written
	}
	if free, err = readCapacity(c, h.Pool); err != nil {
		return free, err
	}
	return free, p.settings.checkFit(h.Name, free, m)
}

func readCapacity(a api, pool string) (capacity, error) {
	var free capacity
	var err error
	if free.memory, free.memoryTotal, err = readMemory(a); err != nil {
		return free, err
	}
	storage, err := a.StoragePoolLookupByName(pool)
	if err != nil {
		return free, err
	}
	_, free.poolTotal, _, free.pool, err = a.StoragePoolGetInfo(storage)
	return free, err
}

// readMemory returns the host's memory in bytes. Buffers and page cache count as available.
func readMemory(a hostAPI) (available, total uint64, err error) {
	_, count, err := a.NodeGetMemoryStats(0, -1, 0)
	if isUnsupported(err) {
		return readFreeMemory(a)
	}
	if err != nil {
		return 0, 0, err
	}
	stats, _, err := a.NodeGetMemoryStats(count, -1, 0)
	for _, s := range stats {
		switch s.Field {
		case "total":
			total = s.Value << 10
		case "free", "buffers", "cached":
			available += s.Value << 10
		}
	}
	return available, total, err
}

func readFreeMemory(a hostAPI) (available, total uint64, err error) {
	if available, err = a.NodeGetFreeMemory(); err != nil {
		return 0, 0, err
	}
	_, kib, _, _, _, _, _, _, err := a.NodeGetInfo()
	return available, kib << 10, err
}

// mapHosts calls fn for all hosts in parallel and returns the results in host order.
func mapHosts[T any](hosts []*host, fn func(*host) (T, error)) ([]T, []error) {
	results, errs := make([]T, len(hosts)), make([]error, len(hosts))
	var wg sync.WaitGroup
	for i, h := range hosts {
		wg.Go(func() { results[i], errs[i] = fn(h) })
	}
	wg.Wait()
	return results, errs
}

// joinErrors joins per-host errors under the most retryable of their classes, since a host that
// is only unreachable may have capacity.
func joinErrors(op string, errs []error) error {
	class := providers.ErrPermanent
	for _, err := range errs {
		switch classify(op, err) {
		case providers.ErrTransient, providers.ErrNotFound:
			class = providers.ErrTransient
		case providers.ErrQuotaExceeded:
			if class == providers.ErrPermanent {
				class = providers.ErrQuotaExceeded
			}
		case providers.ErrPermanent:
		}
	}
	return providerkit.WithClass(class, errors.Join(errs...))
}

// hostDomain is a domain and the host it is on.
type hostDomain struct {
	host  *host
	dom   libvirt.Domain
	marks marks
}

// findDomains looks up name on hosts. If none has it and a lookup failed, findDomains returns an
// error: that host may have the domain, so creating one elsewhere could duplicate it.
func (p *Provider) findDomains(ctx context.Context, hosts []*host, name string) ([]hostDomain, error) {
	results, errs := mapHosts(hosts, func(h *host) (*hostDomain, error) {
		return p.lookup(p.client(ctx, h, h.link.Do), h, name)
	})
	var found []hostDomain
	for _, d := range results {
		if d != nil {
			found = append(found, *d)
		}
	}
	for i, err := range errs {
		if err != nil && len(found) == 0 && len(hosts) > 1 {
			return nil, fmt.Errorf("cannot check host %s for an existing domain, so none is created elsewhere "+
				"(if the host is gone permanently, remove it from the configuration): %w", hosts[i].Name, err)
		}
		if err != nil && len(found) == 0 {
			return nil, err
		}
	}
	return found, nil
}

func (p *Provider) lookup(c rpcClient, h *host, name string) (*hostDomain, error) {
	dom, err := c.DomainLookupByName(name)
	if isNoDomain(err) {
		return nil, nil // a missing domain is not an error
	}
	if err != nil {
		return nil, err
	}
	text, err := c.DomainGetXMLDesc(dom, 0)
	if err != nil {
		return nil, err
	}
	d, err := parseDomain(text)
	if err != nil {
		return nil, err
	}
	return &hostDomain{h, dom, d.marks}, nil
}
