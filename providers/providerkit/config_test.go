package providerkit_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

func TestParseRanges_AcceptsOnlyCIDRsWithoutHostBits(t *testing.T) {
	t.Parallel()
	ranges, err := providerkit.ParseRanges("allow", []string{"192.0.2.0/24"})
	require.NoError(t, err)
	require.Equal(t, []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}, ranges)
	for _, text := range []string{"192.0.2.1/24", "192.0.2.1", "auto"} {
		_, err := providerkit.ParseRanges("allow", []string{"192.0.2.0/24", text})
		require.EqualError(t, err, `allow[1]: "`+text+`" is not a CIDR, such as 203.0.113.0/24`)
	}
}
