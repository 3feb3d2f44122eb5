package hetzner

import (
	"context"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

const (
	pricesTTL = 6 * time.Hour
	// tbPerTiB converts Hetzner's terabyte: the API gives an allowance of 20 TB as 21990232555520 bytes.
	tbPerTiB    = (1 << 40) / price.BytesPerTB
	priceSource = "Hetzner's API"
)

// DefaultMachineType returns the server type of a Proxy that names none.
func (p *Provider) DefaultMachineType() string { return p.settings.MachineType }

// FallbackMachineTypes returns the types that such a Proxy gets while the default is sold out.
func (p *Provider) FallbackMachineTypes() []string {
	return slices.Clone(p.settings.FallbackMachineTypes)
}

// Quotes returns net prices in the account's currency: first of the provider's own server types,
// then of the others that its locations have. Of several locations, the highest price and the
// smallest traffic allowance count.
func (p *Provider) Quotes(ctx context.Context) ([]providers.Price, error) {
	pricing, err := p.prices.Load(ctx, p.now, struct{}{}, pricesTTL, func() (schema.Pricing, error) {
		return p.readPricing(ctx)
	})
	if err != nil {
		return nil, err
	}

	usual := p.settings.Locations
	if len(usual) == 0 {
		if usual, err = p.locationsIn(ctx, defaultRegion); err != nil {
			return nil, err
		}
	}

	own := p.settings.machineTypes()
	quotes := make([]providers.Price, len(own))
	for i, name := range own {
		quotes[i] = quote(pricing, name, nil)
	}
	for _, t := range pricing.ServerTypes {
		tariffs := slices.DeleteFunc(slices.Clone(t.Prices), func(l schema.PricingServerTypePrice) bool {
			return !slices.Contains(usual, l.Location)
		})
		if len(tariffs) == 0 && len(p.settings.Locations) == 0 {
			tariffs = t.Prices // a Proxy of this type has to name another region
		}
		if i := slices.Index(own, t.Name); i >= 0 {
			quotes[i] = quote(pricing, t.Name, tariffs)
		} else if len(tariffs) > 0 {
			quotes = append(quotes, quote(pricing, t.Name, tariffs))
		}
	}
	return quotes, nil
}

// QuotedPlaces returns the default region and its locations, unless the provider has locations of its own. Without
// those, a Proxy may name any other place, where a server and its traffic can cost more than Quotes says.
func (p *Provider) QuotedPlaces(ctx context.Context) ([]string, error) {
	if len(p.settings.Locations) > 0 {
		return nil, nil
	}
	locations, err := p.locationsIn(ctx, defaultRegion)
	if err != nil {
		return nil, err
	}
	return append([]string{defaultRegion}, locations...), nil
}

// readPricing avoids the SDK's Pricing.Get, which in v2.52.0 panics if the response has more kinds
// of Primary IPs than of Floating IPs.
func (p *Provider) readPricing(ctx context.Context) (schema.Pricing, error) {
	request, err := p.client.NewRequest(ctx, http.MethodGet, "/pricing", nil)
	if err != nil {
		return schema.Pricing{}, err
	}
	var body schema.PricingGetResponse
	_, err = p.client.Do(request, &body)
	if err == nil && (body.Pricing.Currency == "" || body.Pricing.ServerTypes == nil) {
		err = errNotTheAPI
	}
	return body.Pricing, err
}

// quote combines a type's prices in several locations. Without any, its amounts are unknown.
func quote(pricing schema.Pricing, machineType string, tariffs []schema.PricingServerTypePrice) providers.Price {
	var instance, address, traffic []string
	var included []uint64
	for _, t := range tariffs {
		instance, traffic = append(instance, t.PriceMonthly.Net), append(traffic, t.PricePerTBTraffic.Net)
		address, included = append(address, ipv4Price(pricing, t.Location)), append(included, t.IncludedTraffic)
	}
	q := providers.Price{
		Currency: pricing.Currency, MachineType: machineType, Source: priceSource,
		Instance: highest(instance), Address: highest(address),
	}
	if perTiB := highest(traffic); perTiB != nil {
		q.TrafficPerTB = new(*perTiB / tbPerTiB)
	}
	if len(included) > 0 {
		q.IncludedTB = float64(slices.Min(included)) / price.BytesPerTB
	}
	return q
}

// ipv4Price returns the monthly price of a Primary IPv4, or "".
func ipv4Price(pricing schema.Pricing, location string) string {
	for _, kind := range pricing.PrimaryIPs {
		for _, l := range kind.Prices {
			if kind.Type == string(hcloud.PrimaryIPTypeIPv4) && l.Location == location {
				return l.PriceMonthly.Net
			}
		}
	}
	return ""
}

// highest returns the largest of some decimal amounts, or nil unless every one is known.
func highest(amounts []string) (largest *float64) {
	for _, text := range amounts {
		amount, err := strconv.ParseFloat(text, 64)
		if err != nil || amount < 0 || math.IsNaN(amount) || math.IsInf(amount, 0) {
			return nil
		}
		if largest == nil || amount > *largest {
			largest = &amount
		}
	}
	return largest
}
