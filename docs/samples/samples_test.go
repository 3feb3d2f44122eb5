package samples_test

import (
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/docs/samples"
)

// rangesOf returns the ranges of a Squid ACL, and of the one for IPv6 whose name has a 6 appended.
func rangesOf(t *testing.T, text, acl string) (all []netip.Prefix) {
	t.Helper()
	for _, line := range regexp.MustCompile(`(?m)^ *acl `+acl+`6? dst (.*)$`).FindAllStringSubmatch(text, -1) {
		for field := range strings.FieldsSeq(line[1]) {
			prefix, err := netip.ParsePrefix(field)
			require.NoError(t, err)
			all = append(all, prefix)
		}
	}
	require.NotEmpty(t, all, acl)
	return all
}

// asSquidStores maps an IPv4 range into ::ffff:0:0/96. An IPv6 range that covers this denies IPv4 too.
func asSquidStores(p netip.Prefix) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom16(p.Addr().As16()), p.Bits()+128-p.Addr().BitLen())
}

func deniedRanges(t *testing.T) (all []netip.Prefix) {
	t.Helper()
	for _, p := range rangesOf(t, samples.CloudInit("user:password"), "internal") {
		all = append(all, asSquidStores(p))
	}
	return all
}

// The ranges are those of IANA's special-purpose registries that are not globally reachable, multicast, and
// the deprecated ways to write an IPv4 address in IPv6.
func TestCloudInit_DeniesReservedRanges(t *testing.T) {
	t.Parallel()
	denied := deniedRanges(t)
	for text := range strings.FieldsSeq(`
		0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 192.0.2.0/24
		192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 224.0.0.0/4 240.0.0.0/4
		::/128 ::1/128 ::/96 ::ffff:0:0:0/96 64:ff9b:1::/48 100::/64 100:0:0:1::/64 2001::/32 2001:2::/48 2001:10::/28
		2001:db8::/32 2002::/16 3fff::/20 5f00::/16 fc00::/7 fe80::/10 fec0::/10 ff00::/8`) {
		reserved := asSquidStores(netip.MustParsePrefix(text))
		covers := func(p netip.Prefix) bool { return p.Bits() <= reserved.Bits() && p.Overlaps(reserved) }
		assert.True(t, slices.ContainsFunc(denied, covers), text)
	}
}

func TestCloudInit_AllowsPublicRanges(t *testing.T) {
	t.Parallel()
	denied := deniedRanges(t)
	for text := range strings.FieldsSeq(`
		1.0.0.0/8 11.0.0.0/8 100.128.0.0/9 128.0.0.0/3 172.32.0.0/11 192.0.1.0/24 192.0.3.0/24 192.31.196.0/24
		192.88.98.0/24 198.16.0.0/15 198.20.0.0/14 198.51.101.0/24 203.0.112.0/24 208.0.0.0/4
		64:ff9b::/96 2001:200::/23 2001:db9::/32 2001:4000::/18 2003::/16 2400::/6 2800::/5`) {
		assert.False(t, slices.ContainsFunc(denied, asSquidStores(netip.MustParsePrefix(text)).Overlaps), text)
	}
}

// Squid warns about overlapping ranges, and may ignore one of them.
func TestCloudInit_HasNoOverlappingRanges(t *testing.T) {
	t.Parallel()
	denied := deniedRanges(t)
	for i, p := range denied {
		assert.Equal(t, p.Masked(), p)
		assert.False(t, slices.ContainsFunc(denied[:i], p.Overlaps), p)
	}
}

func TestCloudInit_DeniesTheSameRangesAsTheGuideToOwnServers(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../guides/own-servers.md")
	require.NoError(t, err)
	require.Equal(t, rangesOf(t, samples.CloudInit("user:password"), "internal"), rangesOf(t, string(guide), "private"))
}
