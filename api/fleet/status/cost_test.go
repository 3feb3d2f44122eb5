package status_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	checkact "github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

// billedFleet has one small instance on the provider "cloud", whose ceiling is 2.
func billedFleet() status.Input {
	sized := func(instance float64) v1.InstancePrice {
		return v1.InstancePrice{Instance: &instance, Address: new(0.0), TrafficPerTB: new(100.0)}
	}
	return status.Input{
		Providers: []v1.Provider{{Name: "cloud", MaxInstances: new(2)}}, HasProvidersFile: true,
		Prices: price.ByProvider{"cloud": {
			Currency: "USD", DefaultMachineTypes: []string{"small"},
			MachineTypes: map[string]v1.InstancePrice{"small": sized(7.3), "large": sized(73)},
		}},
		Proxies: []*v1.Proxy{{
			Metadata: v1.Metadata{Namespace: "default", Name: "a"}, Spec: v1.ProxySpec{Provider: "cloud"},
			Status: v1.ProxyStatus{ProviderID: "1"},
		}},
		Statistics: &v1.Statistics{Budgets: []v1.Budget{{Provider: "cloud", Per: "month", Bytes: 10e9}}},
	}
}

func TestOf_BoundsTheCostByWhatRunsAndWhatIsAskedFor(t *testing.T) {
	t.Parallel()
	largePool := v1.Pool{Spec: v1.PoolSpec{
		Spread: []v1.SpreadEntry{{Provider: "cloud", Placement: v1.Placement{MachineType: "large"}}},
	}}
	const small, large = "at most 15.88 USD a month", "at most 149.80 USD a month"
	const hourly = ", plus an hour for each new instance on cloud"
	for _, row := range []struct {
		want   string
		change func(*status.Input)
	}{
		{small, func(*status.Input) {}},
		{large, func(in *status.Input) { in.Proxies[0].Status.MachineType = "large" }},
		{large, func(in *status.Input) { in.Pools = []v1.Pool{largePool} }},
		{"at most 30.76 USD a month", func(in *status.Input) {
			in.Unowned = []v1.UnownedInstances{{Provider: "cloud", Count: 3}, {Provider: "other", Count: 9}}
		}},
		{
			small + "; traffic has no bound, because no budget names static (the proxy list)",
			func(in *status.Input) { in.HasList = true },
		},
		{small, func(in *status.Input) {
			in.Providers = status.ProvidersOf(map[string]v1.ProviderCheck{"cloud": {MaxInstances: new(2)}})
		}},
		{small + hourly, func(in *status.Input) { in.Providers[0].BillingIncrement = time.Hour }},
		{small + hourly, func(in *status.Input) {
			checked := checkact.Result{Provider: "cloud", Type: "mine", MaxInstances: new(2), BillingIncrement: time.Hour}
			in.Providers = status.ProvidersOf(schedules.ChecksOf(providercheck.Result{Providers: []checkact.Result{checked}}))
		}},
		{
			"at most 61.80 USD a month, plus 0.01 USD for each new instance on cloud after the first 4464",
			func(in *status.Input) {
				in.Providers[0].Type = "digitalocean"
				pool := v1.PoolSpec{Replicas: new(1), Spread: []v1.SpreadEntry{{Provider: "cloud"}}}
				pool.Rotation.MaxAge = "10m"
				in.Pools = []v1.Pool{{Spec: pool}}
			},
		},
		{"", func(in *status.Input) { in.Providers = nil }},
		{"", func(in *status.Input) { in.Stale = true }},
		{"", func(in *status.Input) { in.Statistics.Gateways = []v1.Gateway{{Error: "down"}} }},
	} {
		in := billedFleet()
		row.change(&in)
		require.Equal(t, row.want, status.Of(in).CostBound)
	}
}

func TestOf_NamesAProviderThatWasRenamedWhileItHasInstances(t *testing.T) {
	t.Parallel()
	in := billedFleet()
	require.Empty(t, status.Of(in).Problems)
	in.Providers[0].Name = "renamed"
	problems := status.Of(in).Problems
	require.Len(t, problems, 1)
	require.Equal(t, "Provider cloud is no longer in the providers file, but still has 1 instance", problems[0].Summary)

	in.HasProvidersFile = false
	require.Empty(t, status.Of(in).Problems, "the last check may be older than the provider")
}

func TestOf_GivesNoBoundWhileARemovedProviderHasInstances(t *testing.T) {
	t.Parallel()
	in := billedFleet()
	in.Providers[0].Name = "renamed"
	in.Prices = price.ByProvider{"renamed": in.Prices["cloud"]}
	in.Statistics.Budgets[0].Provider = "renamed"
	require.Equal(t, "unknown, because the providers file no longer has cloud", status.Of(in).CostBound)

	in.Proxies[0].Status.ProviderID = ""
	require.Equal(t, "at most 15.88 USD a month", status.Of(in).CostBound)
}

func TestOf_PricesNoProxyThatTheCeilingHasYetToRefuse(t *testing.T) {
	t.Parallel()
	in := billedFleet()
	for range 100 {
		in.Proxies = append(in.Proxies, &v1.Proxy{
			Spec: v1.ProxySpec{Provider: "cloud"}, Status: v1.ProxyStatus{Phase: v1.PhaseProvisioning},
		})
	}
	require.Contains(t, status.Of(in).MonthlyCost, "7.30 USD a month for 1 instance")
}

func TestOf_GivesNoBoundWhileAPlaceInUseHasNoPrices(t *testing.T) {
	t.Parallel()
	far := v1.Placement{Zone: "sin"}
	for name, change := range map[string]func(*status.Input){
		"a proxy's spec":  func(in *status.Input) { in.Proxies[0].Spec.Placement = far },
		"an instance":     func(in *status.Input) { in.Proxies[0].Status.InstanceSpec = &v1.InstanceSpec{Placement: far} },
		"a reported zone": func(in *status.Input) { in.Proxies[0].Status.Zone = far.Zone },
		"a Pool": func(in *status.Input) {
			in.Pools = []v1.Pool{{Spec: v1.PoolSpec{Spread: []v1.SpreadEntry{{Provider: "cloud", Placement: far}}}}}
		},
	} {
		in := billedFleet()
		change(&in)
		require.Contains(t, status.Of(in).CostBound, "at most", name)
		in.Prices["cloud"].Places = []string{"fsn1"}
		require.Contains(t, status.Of(in).CostBound, "unknown, because cloud has no prices for sin", name)
	}
}
