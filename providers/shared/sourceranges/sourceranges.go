// Package sourceranges finds the address that auto stands for in a provider's sourceRanges.
package sourceranges

import "github.com/egressfleet/egressfleet/providers"

// Of returns the ranges of p, or nil unless it manages its firewall.
func Of(p providers.Provider) *providers.SourceRanges {
	if f, ok := providers.As[providers.Firewalled](p); ok {
		return f.SourceRanges()
	}
	return nil
}
