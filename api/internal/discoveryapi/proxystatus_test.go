package discoveryapi

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzParseExit checks that no Proxy-Status from a site hides the gateway's own member.
func FuzzParseExit(f *testing.F) {
	for _, seed := range []string{"", `egressfleet; next-hop="x/y"; exit-ip="192.0.2.1"`, `egressfleet; details="\`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, earlier string) {
		name, _ := parseExit(earlier)
		require.Contains(t, earlier, name)
		name, ip := parseExit(strings.ReplaceAll(earlier, "\n", "") + `, egressfleet; next-hop="default/a"`)
		require.Equal(t, "default/a", name)
		require.Empty(t, ip)
	})
}
