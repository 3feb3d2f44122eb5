package cloudapi

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/egressfleet/egressfleet/providers"
)

// The values of the setting firewall.
const (
	FirewallManaged = "managed" // the provider maintains a firewall
	FirewallManual  = "manual"  // the operator does
)

// FirewallName names the managed firewall of a port. With one for each port, an instance exposes
// only its own, and workers never have to merge rules.
func FirewallName(installation, provider string, port int) string {
	sum := sha256.Sum256([]byte(installation + "/" + provider))
	return fmt.Sprintf("egressfleet-%s-%d-%x", provider, port, sum[:4])
}

// CheckFirewall validates the settings firewall, whose value is mode, and sourceRanges. A managed
// firewall holds up to limit IPv4 ranges.
func CheckFirewall(mode string, set *providers.SourceRanges, limit int) error {
	switch mode {
	case FirewallManaged:
		return CheckManagedRanges(set, limit)
	case FirewallManual:
		if set.IsAuto() || len(set.Fixed()) > 0 {
			return errors.New("sourceRanges: has no effect with firewall: manual; remove it, or use firewall: managed")
		}
		return nil
	default:
		return fmt.Errorf("firewall: %q is unknown; use managed or manual", mode)
	}
}

// CheckManagedRanges validates the setting sourceRanges for a managed firewall that holds up to
// limit IPv4 ranges.
func CheckManagedRanges(set *providers.SourceRanges, limit int) error {
	count := len(ipv4Only(set.Fixed()))
	if set.IsAuto() {
		count++
	}
	if count == 0 {
		return errors.New("sourceRanges: has no IPv4 range, so nothing could reach a proxy; " +
			"list your clients and workers, such as 203.0.113.0/24, or auto for this machine")
	}
	if count > limit {
		return fmt.Errorf("sourceRanges: %d ranges exceed a firewall's limit; use at most %d", count, limit)
	}
	return nil
}

// IPv4Ranges returns what a managed firewall must admit, in order, or providers.ErrSourceRangesUnknown.
func IPv4Ranges(set *providers.SourceRanges) ([]netip.Prefix, error) {
	ranges, err := set.Current()
	if ranges = ipv4Only(ranges); len(ranges) == 0 && set.IsAuto() {
		return nil, providers.ErrSourceRangesUnknown // an IPv6 address must not leave a firewall without rules
	}
	return ranges, err
}

// ipv4Only sorts ranges and drops duplicates and IPv6, since instances have no such address.
func ipv4Only(ranges []netip.Prefix) []netip.Prefix {
	ranges = slices.DeleteFunc(ranges, func(r netip.Prefix) bool { return !r.Addr().Is4() })
	slices.SortFunc(ranges, netip.Prefix.Compare)
	return slices.Compact(ranges)
}
