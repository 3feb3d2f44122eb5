package price_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

func TestTraffic_SumsByCurrencyAndKeepsUnknownApart(t *testing.T) {
	t.Parallel()
	prices := price.ByProvider{
		"aws": {Currency: "USD", Other: v1.InstancePrice{TrafficPerTB: new(90.0)}},
		"gcp": {Currency: "USD", Other: v1.InstancePrice{TrafficPerTB: new(110.0)}},
		"hetzner": {Currency: "EUR", MachineTypes: map[string]v1.InstancePrice{
			"small": {TrafficPerTB: new(1.0), IncludedTB: 20}, "large": {TrafficPerTB: new(2.0)},
		}},
		"local":    price.Free().API(),
		"unstated": {Currency: "CHF", Other: v1.InstancePrice{Instance: new(5.0)}},
	}
	cost, unpriced := prices.Traffic(map[string]int64{
		"aws": 1e12, "gcp": 5e11, "hetzner": 3e12, "local": 1e12, "unstated": 1, "removed": 20, "": 300,
	})
	require.Equal(t, map[string]float64{"USD": 145, "EUR": 6}, cost)
	require.EqualValues(t, 321, unpriced)
}
