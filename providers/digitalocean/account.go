package digitalocean

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/digitalocean/godo"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

const (
	sizesTTL = time.Hour
	gibPerTB = price.BytesPerTB / (1 << 30)
	// trafficPerTB is the list price of $0.01 per GiB beyond the allowance, which the API does not report.
	trafficPerTB = 0.01 * gibPerTB
	// gibPerTransfer is the unit of a size's transfer. The price list has 1,000 GiB where the API has 1.
	gibPerTransfer = 1000
	statusLocked   = "locked"
)

// usage is the team's standing.
type usage struct {
	*godo.Account
	droplets int
	rate     godo.Rate
}

func (p *Provider) usage(ctx context.Context) (usage, error) {
	account, _, err := p.client.Account.Get(ctx)
	if err != nil || account == nil {
		return usage{}, cmp.Or(sanitize(err, nil), errNotTheAPI)
	}
	_, response, err := p.client.Droplets.List(ctx, &godo.ListOptions{PerPage: 1})
	if err := checkPage(response, err); err != nil {
		return usage{}, sanitize(err, nil)
	}
	return usage{account, response.Meta.Total, response.Rate}, nil
}

func checkReason(err error) string {
	return cloudapi.CheckReason(err, statusOf(err) == http.StatusUnauthorized, statusOf(err) == http.StatusForbidden)
}

// Check implements providers.Checker with two requests. It reports how many Droplets the team's limit leaves.
func (p *Provider) Check(ctx context.Context) []providers.TargetStatus {
	status := providers.TargetStatus{Target: "team"}
	switch u, err := p.usage(ctx); {
	case err != nil:
		status = cloudapi.Unready(status.Target, checkReason(err), err)
	case u.Status == statusLocked:
		status.Reason = providers.ReasonForbidden
		status.Message = providerkit.Truncate("the account is locked: " + u.StatusMessage)
	default:
		status.Ready = true
		status.Reason = providers.ReasonReachable
		status.Details = map[string]string{
			"droplets": strconv.Itoa(u.droplets), "dropletLimit": strconv.Itoa(u.DropletLimit),
		}
		status.Left = map[string]float64{"droplets": float64(max(u.DropletLimit-u.droplets, 0))}
		if u.rate.Limit > 0 {
			status.Left[cloudapi.LeftRequests] = float64(u.rate.Remaining)
		}
	}
	return []providers.TargetStatus{status}
}

func (p *Provider) allSizes(ctx context.Context) ([]godo.Size, error) {
	return p.sizes.Load(ctx, p.now, struct{}{}, sizesTTL, func() ([]godo.Size, error) {
		sizes, _, err := allPages(ctx, p.client.Sizes.List)
		return sizes, sanitize(err, nil)
	})
}

// DefaultMachineType returns the size of a Proxy that names none.
func (p *Provider) DefaultMachineType() string { return p.settings.MachineType }

// Quotes returns the price of the provider's own size, and then of the others that its regions have. A
// size costs the same in every region, and includes its address.
func (p *Provider) Quotes(ctx context.Context) ([]providers.Price, error) {
	sizes, err := p.allSizes(ctx)
	if err != nil {
		return nil, err
	}
	quote := providers.Price{Currency: "USD", MachineType: p.settings.MachineType, Source: "DigitalOcean's API"}
	quotes := []providers.Price{quote}
	allowed := func(region string) bool {
		return len(p.settings.Regions) == 0 || slices.Contains(p.settings.Regions, region)
	}
	for _, size := range sizes {
		if size.PriceMonthly <= 0 || strings.HasPrefix(size.Slug, gpuPrefix) || !slices.ContainsFunc(size.Regions, allowed) {
			continue
		}
		quote.MachineType = size.Slug
		quote.IncludedTB = size.Transfer * gibPerTransfer / gibPerTB
		quote.Instance, quote.Address, quote.TrafficPerTB = new(size.PriceMonthly), new(0.0), new(trafficPerTB)
		if size.Slug == p.settings.MachineType {
			quotes[0] = quote
		} else {
			quotes = append(quotes, quote)
		}
	}
	return quotes, nil
}
