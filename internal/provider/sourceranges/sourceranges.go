// Package sourceranges holds the clients that a provider's managed firewall admits.
package sourceranges

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/providers"
)

// Auto is the entry of sourceRanges that stands for this machine's public IPv4 address.
const Auto = "auto"

// ErrUnknown means that the setting contains Auto and the address has not been learned yet. A
// provider then leaves its firewalls as they are, and fails Create with a transient error.
var ErrUnknown = errors.New("sourceRanges: this machine's public address is not known yet; " +
	"auto needs a health.target that responds with the client's address")

// Firewalled is an optional interface of providers, found with providers.As.
type Firewalled interface {
	// SourceRanges returns nil unless the provider manages its firewall.
	SourceRanges() *Set
	// SyncFirewall makes the managed firewalls that exist admit exactly the current ranges. It
	// creates none.
	SyncFirewall(ctx context.Context) error
}

// Of returns the ranges of p, or nil unless it manages its firewall.
func Of(p providers.Provider) *Set {
	if f, ok := providers.As[Firewalled](p); ok {
		return f.SourceRanges()
	}
	return nil
}

// Set is a provider's sourceRanges. It is safe for concurrent use.
type Set struct {
	fixed   []netip.Prefix
	auto    bool
	learned atomic.Pointer[netip.Addr]
}

// Parse reads the setting.
func Parse(ranges []string) (*Set, error) {
	s := &Set{}
	for i, text := range ranges {
		if text == Auto {
			s.auto = true
			continue
		}
		prefix, err := ParseCIDR("sourceRanges", i, text)
		if err != nil {
			return nil, fmt.Errorf("%w, or %s", err, Auto)
		}
		s.fixed = append(s.fixed, prefix)
	}
	return s, nil
}

// ParseCIDR reads entry i of the setting key. It rejects a CIDR with host bits, which would allow
// more addresses than it appears to.
func ParseCIDR(key string, i int, text string) (netip.Prefix, error) {
	prefix, err := netip.ParsePrefix(text)
	if err != nil || prefix.Masked() != prefix {
		return netip.Prefix{}, fmt.Errorf("%s[%d]: %q is not a CIDR, such as 203.0.113.0/24", key, i, text)
	}
	return prefix, nil
}

// IsAuto reports whether the setting contains Auto.
func (s *Set) IsAuto() bool { return s.auto }

// Fixed returns the CIDRs that the setting lists.
func (s *Set) Fixed() []netip.Prefix { return slices.Clone(s.fixed) }

// Learn sets the address that Auto stands for, and reports whether it changed.
func (s *Set) Learn(address netip.Addr) bool {
	old := s.learned.Swap(&address)
	return s.auto && (old == nil || *old != address)
}

// Current returns the ranges to admit, or ErrUnknown.
func (s *Set) Current() ([]netip.Prefix, error) {
	ranges := s.Fixed()
	if !s.auto {
		return ranges, nil
	}
	address := s.learned.Load()
	if address == nil {
		return nil, ErrUnknown
	}
	if own := netip.PrefixFrom(*address, address.BitLen()); !slices.Contains(ranges, own) {
		ranges = append(ranges, own)
	}
	return ranges, nil
}
