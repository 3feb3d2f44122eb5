package cloudapi_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

func parseRanges(t *testing.T, ranges ...string) *providers.SourceRanges {
	t.Helper()
	set, err := providers.ParseSourceRanges(ranges)
	require.NoError(t, err)
	return set
}

// Existing firewalls are found by this name.
func TestFirewallName_IsStable(t *testing.T) {
	t.Parallel()
	require.Equal(t, "egressfleet-eu-3128-0cabda2a", cloudapi.FirewallName("crawl", "eu", 3128))
}

func TestCheckManagedRanges_CountsDistinctIPv4RangesAndAuto(t *testing.T) {
	t.Parallel()
	check := func(ranges ...string) error { return cloudapi.CheckManagedRanges(parseRanges(t, ranges...), 2) }
	require.NoError(t, check("auto"))
	require.NoError(t, check("192.0.2.0/24", "2001:db8::/32", "192.0.2.0/24", "auto"))
	require.ErrorContains(t, check(), "sourceRanges: has no IPv4 range")
	require.ErrorContains(t, check("2001:db8::/32"), "sourceRanges: has no IPv4 range")
	require.ErrorContains(t, check("192.0.2.0/24", "203.0.113.0/24", "auto"), "sourceRanges: 3 ranges exceed")
}

func TestIPv4Ranges_AreSortedAndNeverEmptyWithAuto(t *testing.T) {
	t.Parallel()
	set := parseRanges(t, "203.0.113.0/24", "2001:db8::/32", "auto", "203.0.113.0/24")
	_, err := cloudapi.IPv4Ranges(set)
	require.ErrorIs(t, err, providers.ErrSourceRangesUnknown)
	set.Learn(netip.MustParseAddr("192.0.2.7"))
	ranges, err := cloudapi.IPv4Ranges(set)
	require.NoError(t, err)
	require.Equal(t, "[192.0.2.7/32 203.0.113.0/24]", fmt.Sprint(ranges))

	set = parseRanges(t, "auto")
	set.Learn(netip.MustParseAddr("2001:db8::1"))
	_, err = cloudapi.IPv4Ranges(set)
	require.ErrorIs(t, err, providers.ErrSourceRangesUnknown)
}
