package proxy

import (
	"testing"

	"github.com/egressfleet/egressfleet/providers"
)

// BenchmarkDecide measures the most common rounds.
func BenchmarkDecide(b *testing.B) {
	for name, row := range map[string]struct {
		state State
		seen  observation
	}{
		"steady":   {existing(), running},
		"making":   {existing(), provisioning},
		"failing":  {existing(), failing(providers.ErrTransient, true)},
		"deleting": {existing(deleting), running},
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				seen := row.state.interpret(row.seen, testUID)
				decide(row.state.withObservation(seen), seen)
			}
		})
	}
}
