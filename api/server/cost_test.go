package server_test

import (
	"errors"
	"html"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

func pricesFrom(source string, instance float64) *v1.ProviderPrices {
	return &v1.ProviderPrices{
		Currency: "USD", Source: source, AsOf: "2026-12-01",
		Other: v1.InstancePrice{Instance: &instance, Address: new(1.0), TrafficPerTB: new(90.0)},
	}
}

func TestProviders_OfferFreshestPrices(t *testing.T) {
	t.Parallel()
	edited, old, quoted := pricesFrom(price.BlockSource, 1), pricesFrom(price.BlockSource, 2), pricesFrom("an API", 3)
	editedWithError := *edited
	editedWithError.Error = "503"
	for name, c := range map[string]struct{ stated, checked, want *v1.ProviderPrices }{
		"none":                    {},
		"an edit since the check": {edited, old, edited},
		"only on the worker":      {nil, old, old},
		"from the backend":        {edited, quoted, quoted},
		"the backend failed":      {edited, &v1.ProviderPrices{Error: "503"}, &editedWithError},
	} {
		s := newFixture()
		s.providers.Items[0].Prices = c.stated
		s.fleet.checks = map[string]v1.ProviderCheck{"gcp": {Prices: c.checked}}
		require.Equal(t, c.want, s.listProviders(t).Items[0].Prices, name)
		s.fleet.set(func(f *fakeFleet) { f.fail = errors.New("connection refused") })
		s.clock.advance(time.Hour)
		require.Equal(t, c.want, s.listProviders(t).Items[0].Prices, "%s, without Temporal", name)
	}
}

var costSection = regexp.MustCompile(`(?s)<section id="cost".*?</section>`)

func TestPage_ShowsCostOfVisibleProxies(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t) // its server has no providers file
	cost := func(who, target string) string {
		return html.UnescapeString(costSection.FindString(s.view(t, who, target)))
	}
	require.Contains(t, cost("viewer", "/"), ">unknown<")

	s.fleet.set(func(f *fakeFleet) { f.checks = map[string]v1.ProviderCheck{"gcp": {Prices: pricesFrom("an API", 9)}} })
	s.clock.advance(5 * time.Second)
	require.Regexp(t, `(?s)>30.00 USD<.*90.00 USD per TB.*5 GB · 0.45 USD.*3 instances.*an API, as of 2026-12-01`,
		cost("viewer", "/"))
	require.Regexp(t, `(?s)id="pools".*>10.00 USD</td>.*id="sites"`, s.view(t, "viewer", "/"))
	require.Contains(t, cost("viewer", shopPage), ">10.00 USD<")

	unowned := []v1.UnownedInstances{{Provider: "gcp", Count: 6}}
	s.fleet.set(func(f *fakeFleet) { f.orphans.Unowned = unowned })
	s.clock.advance(10 * time.Second)
	require.Regexp(t, `(?s)>90.00 USD<.*9 instances.*without a proxy.*: 6\.`, cost("viewer", "/"))
	for _, restricted := range []string{"crawl-only", "gold-only"} {
		require.Regexp(t, `(?s)>10.00 USD<.* 1 instance `, cost(restricted, "/"))
	}
}
