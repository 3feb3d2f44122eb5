package plancost

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

func decode(t *testing.T, text string) manifest.Entry {
	t.Helper()
	entries, err := manifest.Decode("test", strings.NewReader(text), "default")
	require.NoError(t, err)
	return entries[0]
}

func pool(t *testing.T, name, spec string) manifest.Entry {
	t.Helper()
	const format = "{kind: Pool, metadata: {name: %s}, spec: {template: {spec: {port: 1}}, %s}}"
	return decode(t, fmt.Sprintf(format, name, spec))
}

type existing []manifest.Entry

func (e existing) List(context.Context, string) ([]v1.Proxy, error) {
	proxies, _ := manifest.Split(e)
	return proxies, nil
}

func (e existing) ListPools(context.Context, string) ([]v1.Pool, error) {
	_, pools := manifest.Split(e)
	return pools, nil
}

func clouds(maxInstances *int) Providers {
	prices := price.Table{Currency: "USD", Other: providers.Price{Instance: new(9.0), Address: new(1.0)}}
	return Providers{"a": {prices, maxInstances}, "b": {Prices: prices}, "lab": {Prices: price.Free()}, "unpriced": {}}
}

func TestDescribe_PrintsOnlyAChangeOfAKnownCost(t *testing.T) {
	t.Parallel()
	on := func(provider string, replicas int) manifest.Entry {
		return pool(t, "shop", fmt.Sprintf("replicas: %d, spread: [{provider: %s}, {provider: b, standby: true}]",
			replicas, provider))
	}
	describe := func(changes ...Change) string {
		return strings.Join(clouds(nil).Describe(t.Context(), existing{}, changes), "\n")
	}
	const subject = "cost of pool default/shop: "
	require.Equal(t, subject+"20.00 USD a month for 2 instances with their addresses", describe(Change{After: on("a", 2)}))
	require.Equal(t, subject+"5000.00 USD a month for 500 instances with their addresses; it was 20.00 USD for 2",
		describe(Change{on("a", 2), on("a", 500)}))
	require.Equal(t, subject+"nothing while there are no instances; it was 20.00 USD for 2",
		describe(Change{on("a", 2), on("a", 0)}))
	require.Empty(t, describe(Change{on("a", 2), on("a", 2)}, Change{on("lab", 0), on("lab", 9)},
		Change{on("unpriced", 0), on("unpriced", 9)}))

	var many []Change
	for i := range 6 {
		many = append(many, Change{After: decode(t, fmt.Sprintf("{metadata: {name: p%d}, spec: {provider: a, port: 1}}", i))})
	}
	require.Equal(t, "cost of 6 proxies and pools: 60.00 USD a month for 6 instances with their addresses",
		describe(many...))
}

func TestDescribe_WarnsOfACeilingWithTheRestOfTheFleet(t *testing.T) {
	t.Parallel()
	member := decode(t, "{metadata: {name: member}, spec: {provider: a, port: 1}}")
	member.Proxy.Metadata.Pool = "shop"
	deleted := pool(t, "deleted", "replicas: 9, spread: [{provider: a}]")
	deleted.Pool.Status.Phase = v1.PoolDeleting
	shop := pool(t, "shop", "replicas: 4, spread: [{provider: a}, {provider: b}], rollout: {maxSurge: 2}")
	fleet := existing{
		decode(t, "{metadata: {name: single}, spec: {provider: a, port: 1}}"), member, deleted,
		pool(t, "shop", "replicas: 100, spread: [{provider: a}]"), // as the list still has it
		pool(t, "fixed", "replicas: 1, spread: [{provider: a}], rollout: {maxSurge: 0, maxUnavailable: 1}"),
	}
	const raise = "raise maxInstances to 6 in the providers file"
	for maxInstances, want := range map[int]string{
		3: "wants 4 instances there, which is 1 more than it may create; lower the replicas, or " + raise,
		4: "leaves no room to rotate or to replace a member; " + raise + ", or set spec.rollout",
		5: "leaves room for 1 of the 2 that a rotation adds",
	} {
		lines := clouds(&maxInstances).Describe(t.Context(), fleet, []Change{{shop, shop}})
		require.Len(t, lines, 1)
		require.Contains(t, lines[0], want)
	}
	require.Empty(t, clouds(new(6)).Describe(t.Context(), fleet, []Change{{shop, shop}}))
}

func TestDescribe_PricesInstancesOfAnEarlierMachineType(t *testing.T) {
	t.Parallel()
	all := Providers{"a": {Prices: price.Table{
		Currency: "USD", Defaults: []string{"small"}, Other: providers.Price{Instance: new(9.0), Address: new(1.0)},
		Types: []providers.Price{{MachineType: "large", Instance: new(99.0), Address: new(1.0)}},
	}}}
	member := func(pool, machineType string) manifest.Entry {
		return manifest.Entry{Proxy: &v1.Proxy{
			Metadata: v1.Metadata{Namespace: "default", Pool: pool},
			Spec:     v1.ProxySpec{Provider: "a"}, Status: v1.ProxyStatus{MachineType: machineType},
		}}
	}
	changes := []Change{{After: pool(t, "shop", "replicas: 3, spread: [{provider: a}]")}}
	fleet := existing{member("shop", "small"), member("shop", ""), member("other", "large")}
	require.Len(t, all.Describe(t.Context(), fleet, changes), 1)

	lines := all.Describe(t.Context(), append(fleet, member("shop", "large")), changes)
	require.Len(t, lines, 2)
	require.Contains(t, lines[1], "earlier machine type cost 100.00 USD a month for 1 instance")
}
