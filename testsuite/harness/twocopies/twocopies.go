// Package twocopies lets two providers of one installation manage the same firewall from different addresses.
package twocopies

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/rivals"
)

// The addresses of the two copies.
const (
	First  = "203.0.113.7"
	Second = "203.0.113.99"
)

// Settle has each provider start and list as its worker would, until both have noticed the other. They must have
// sourceRanges with auto, and an instance. advance moves their clock, and is nil if every listing repairs the firewall.
// The caller checks what the firewall then admits.
func Settle(t testing.TB, first, second providers.Provider, advance func(time.Duration)) {
	t.Helper()
	copies := []providers.Provider{first, second}
	watches := make([]rivals.Watch, len(copies))
	for i, address := range []string{First, Second} {
		firewalled, _ := providers.As[providers.Firewalled](copies[i])
		firewalled.SourceRanges().ReportTo(&watches[i])
		firewalled.SourceRanges().Learn(netip.MustParseAddr(address))
		require.NoError(t, firewalled.SyncFirewall(t.Context()))
	}
	require.Eventually(t, func() bool {
		if advance != nil {
			advance(time.Hour)
		}
		noticed := 0
		for i, p := range copies {
			_, err := p.ListByTag(t.Context())
			if found, _ := watches[i].Found(); len(found) == 1 && err == nil {
				noticed++
			}
		}
		return noticed == len(copies)
	}, time.Minute, time.Second)
}
