package providers

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"
)

// autoRange is the entry of sourceRanges that stands for this machine's public IPv4 address.
const autoRange = "auto"

// ErrSourceRangesUnknown means that the setting contains "auto" and the address has not been learned yet. A
// provider then leaves its firewalls as they are, and fails Create with a transient error.
var ErrSourceRangesUnknown = errors.New("sourceRanges: this machine's public address is not known yet; " +
	"auto needs a health.target that responds with the client's address")

// Firewalled is an optional interface, found with As, of providers that can manage a firewall.
type Firewalled interface {
	// SourceRanges returns nil unless the provider manages its firewall. Every call returns the same
	// pointer, through which the worker tells the provider its address.
	SourceRanges() *SourceRanges
	// SyncFirewall makes the managed firewalls that exist admit exactly the current ranges. It
	// creates none.
	SyncFirewall(ctx context.Context) error
}

// SourceRanges is a provider's setting sourceRanges: the clients that its managed firewall admits.
// It is safe for concurrent use.
type SourceRanges struct {
	fixed   []netip.Prefix
	auto    bool
	learned atomic.Pointer[netip.Addr]
	watch   atomic.Pointer[rivalWatch]
}

// rivalWatch notices other machines that manage the same firewalls.
type rivalWatch interface {
	Want(ranges []netip.Prefix) (rivals []netip.Prefix)
	Saw(firewall string, admitted []netip.Prefix, self netip.Prefix, now time.Time)
}

// ParseSourceRanges reads the setting, whose entries are CIDRs or "auto". It rejects a CIDR with
// host bits, which would allow more addresses than it appears to.
func ParseSourceRanges(ranges []string) (*SourceRanges, error) {
	s := &SourceRanges{}
	for i, text := range ranges {
		if text == autoRange {
			s.auto = true
			continue
		}
		prefix, err := netip.ParsePrefix(text)
		if err != nil || prefix.Masked() != prefix {
			return nil, fmt.Errorf("sourceRanges[%d]: %q is not a CIDR, such as 203.0.113.0/24, or %s", i, text, autoRange)
		}
		s.fixed = append(s.fixed, prefix)
	}
	return s, nil
}

// IsAuto reports whether the setting contains "auto".
func (s *SourceRanges) IsAuto() bool { return s.auto }

// Fixed returns the CIDRs that the setting lists.
func (s *SourceRanges) Fixed() []netip.Prefix { return slices.Clone(s.fixed) }

// Learn sets the address that "auto" stands for, and reports whether it changed. The worker calls
// it; a provider does not.
func (s *SourceRanges) Learn(address netip.Addr) bool {
	old := s.learned.Swap(&address)
	return s.auto && (old == nil || *old != address)
}

// Current returns the ranges to admit, or ErrSourceRangesUnknown.
func (s *SourceRanges) Current() ([]netip.Prefix, error) {
	ranges := s.Fixed()
	if !s.auto {
		return ranges, nil
	}
	address := s.learned.Load()
	if address == nil {
		return nil, ErrSourceRangesUnknown
	}
	if own := netip.PrefixFrom(*address, address.BitLen()); !slices.Contains(ranges, own) {
		ranges = append(ranges, own)
	}
	if watch := s.watch.Load(); watch != nil {
		for _, rival := range (*watch).Want(ranges) {
			if !slices.Contains(ranges, rival) {
				ranges = append(ranges, rival)
			}
		}
	}
	return ranges, nil
}

// Saw reports the CIDRs or addresses that a managed firewall admits. firewall is any name that is unique among the
// provider's. A provider should call it after each read and each completed write, and before Current. The worker of a
// fleet folder thus notices a second copy of that folder, and stops fighting it over the firewall. The
// workers of a cluster thus notice that they overwrite each other's address, and report it.
func (s *SourceRanges) Saw(firewall string, admitted []string) {
	watch := s.watch.Load()
	address := s.learned.Load()
	if watch == nil || address == nil || !s.auto {
		return
	}
	_, _ = s.Current() // tells the watch which ranges are this process's own
	var ranges []netip.Prefix
	for _, text := range admitted {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			ranges = append(ranges, prefix)
		} else if single, err := netip.ParseAddr(text); err == nil {
			ranges = append(ranges, netip.PrefixFrom(single, single.BitLen()))
		}
	}
	(*watch).Saw(firewall, ranges, netip.PrefixFrom(*address, address.BitLen()), time.Now())
}

// ReportTo is for egressfleet's own worker, which learns through it what Saw is told.
func (s *SourceRanges) ReportTo(watch rivalWatch) { s.watch.Store(&watch) }
