package local

import (
	"context"
	"errors"
	"iter"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const firstUnprivilegedPort = 1024

// allocate binds a free address and writes the record that claims it. It holds the allocation
// lock throughout, so that concurrent calls cannot claim the same address.
func (p *Provider) allocate(ctx context.Context, r *record) (*os.File, error) {
	lock, err := p.store.lockAllocation(ctx)
	if err != nil {
		return nil, err
	}
	defer lock.release()
	taken, err := p.claims(ctx, r.Name)
	if err != nil {
		return nil, err
	}
	listener, err := p.bind(ctx, r, taken)
	if err != nil {
		return nil, err
	}
	r.StartingAt = time.Now().UTC()
	if err := p.store.write(*r); err != nil {
		_ = listener.Close()
		return nil, err
	}
	return listener, nil
}

// claimKey returns the resource that an instance reserves: its whole address, or only its port
// if the range has a single address.
func (p *Provider) claimKey(endpoint netip.AddrPort) netip.AddrPort {
	if p.addresses.single() {
		return endpoint
	}
	return netip.AddrPortFrom(endpoint.Addr(), 0)
}

// claims counts the other instances by claimKey, including stopped ones and those of other
// installations.
func (p *Provider) claims(ctx context.Context, except string) (map[netip.AddrPort]int, error) {
	names, err := p.store.names()
	if err != nil {
		return nil, err
	}
	taken := make(map[netip.AddrPort]int, len(names))
	for _, name := range names {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if name == except {
			continue
		}
		// Skip unreadable records. If their process is still listening, bind will detect it.
		if r, err := p.store.read(name); err == nil {
			taken[p.claimKey(r.endpoint())]++
		}
	}
	return taken, nil
}

// bind listens on the first free candidate and stores its address in r.
func (p *Provider) bind(ctx context.Context, r *record, taken map[netip.AddrPort]int) (*os.File, error) {
	var busy bindFailures
	for address := range p.candidatesFor(*r) {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		endpoint := netip.AddrPortFrom(address, uint16(r.Port)) //nolint:gosec // checked: 1 to 65535
		if taken[p.claimKey(endpoint)] > 0 {
			continue
		}
		listener, err := p.machine.listen(ctx, endpoint)
		if errors.Is(err, syscall.EADDRINUSE) {
			busy.tried = busy.tried + 1
			busy.last = err
			if busy.tried != wildcardCheckAfter || !p.hasWildcardListener(ctx, endpoint.Port(), &busy) {
				continue
			}
			break
		}
		if err != nil {
			return nil, bindError(endpoint, err)
		}
		r.Address = address
		return listener, nil
	}
	return nil, p.exhaustedError(r.Port, busy)
}

// bindFailures summarises the EADDRINUSE errors of one search.
type bindFailures struct {
	tried    int
	last     error // nil if there were none
	wildcard bool  // the port is also in use outside the range
}

// wildcardCheckAfter is the number of busy candidates that triggers a check for a wildcard
// listener.
const wildcardCheckAfter = 16

// wildcardProbeAddr is outside the default ranges.
var wildcardProbeAddr = netip.MustParseAddr("127.255.255.254")

// hasWildcardListener reports whether port appears to be bound on 0.0.0.0, in which case no
// candidate can be free.
func (p *Provider) hasWildcardListener(ctx context.Context, port uint16, busy *bindFailures) bool {
	listener, err := p.machine.listen(ctx, netip.AddrPortFrom(wildcardProbeAddr, port))
	if err == nil {
		_ = listener.Close()
	}
	busy.wildcard = errors.Is(err, syscall.EADDRINUSE)
	return busy.wildcard
}

// candidatesFor yields r's previous address, if any, followed by the range's candidates.
func (p *Provider) candidatesFor(r record) iter.Seq[netip.Addr] {
	return func(yield func(netip.Addr) bool) {
		if p.addresses.prefix.Contains(r.Address) && !yield(r.Address) {
			return
		}
		p.addresses.candidates(r.Name)(yield)
	}
}

// exhaustedError explains why no address was free.
func (p *Provider) exhaustedError(port int, busy bindFailures) error {
	switch {
	case p.addresses.single() && busy.last != nil:
		return providerkit.Quotaf(
			"address %s port %d is taken and addressRange %s has no other address; use another port: %w",
			p.addresses.prefix.Addr(), port, p.addresses.prefix, busy.last)
	case p.addresses.single():
		return providerkit.Quotaf("address %s port %d is taken and addressRange %s has no other address; use another port",
			p.addresses.prefix.Addr(), port, p.addresses.prefix)
	case busy.wildcard:
		return providerkit.Quotaf("addressRange: %s has no free address for port %d: tried %d, last error: %w; "+
			"check for a listener on every address (0.0.0.0:%d)", p.addresses.prefix, port, busy.tried, busy.last, port)
	case busy.last != nil:
		return providerkit.Quotaf("addressRange: %s has no free address for port %d: tried %d, last error: %w",
			p.addresses.prefix, port, min(p.addresses.capacity(), maxCandidates), busy.last)
	default:
		return providerkit.Quotaf("addressRange: %s has no free address for port %d: tried %d",
			p.addresses.prefix, port, min(p.addresses.capacity(), maxCandidates))
	}
}

// bindError adds a class and a suggested fix to permanent bind failures.
func bindError(endpoint netip.AddrPort, err error) error {
	switch {
	case errors.Is(err, syscall.EACCES) && endpoint.Port() < firstUnprivilegedPort:
		return providerkit.Permanentf("spec.port: %d needs a privilege that the worker does not have; use %d or above: %w",
			endpoint.Port(), firstUnprivilegedPort, err)
	case errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM):
		return providerkit.Permanentf("spec.port: %d on %s is not allowed: %w", endpoint.Port(), endpoint.Addr(), err)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return providerkit.Permanentf("addressRange: this machine has no address %s; set it to %s: %w",
			endpoint.Addr(), singleAddressRange, err)
	}
	return err
}
