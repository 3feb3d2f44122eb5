package rest

import (
	"context"
	"maps"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// promptWait is how long PromptPrices waits for Temporal.
const promptWait = 300 * time.Millisecond

// LastChecks is the Fleet method of that name.
type LastChecks = func(ctx context.Context) (time.Time, map[string]v1.ProviderCheck, error)

// Catalog joins this process's providers with the latest provider check.
type Catalog struct {
	lastChecks LastChecks
	clock      fleetview.Clock
	providers  func() (v1.ProviderList, bool)
	checks     checkCache
}

// NewCatalog returns a Catalog. If lastChecks is nil, only PromptPrices may be called.
func NewCatalog(lastChecks LastChecks, clock fleetview.Clock, providers func() (v1.ProviderList, bool)) *Catalog {
	return &Catalog{lastChecks: lastChecks, clock: clock, providers: providers}
}

// Prices returns the prices by provider. Without a providers file, it has those of the last check.
func (c *Catalog) Prices(ctx context.Context) price.ByProvider {
	c.checks.get(ctx, c.lastChecks, c.clock)
	return c.knownPrices()
}

// PromptPrices is like Prices, but uses the previous check if Temporal is slow. The refresh then
// continues in the background, for at most checksTimeout.
func (c *Catalog) PromptPrices(ctx context.Context) price.ByProvider {
	if c.lastChecks != nil {
		refreshed := make(chan struct{})
		go func() {
			defer close(refreshed)
			c.checks.get(ctx, c.lastChecks, c.clock)
		}()
		select {
		case <-refreshed:
		case <-time.After(promptWait):
		}
	}
	return c.knownPrices()
}

func (c *Catalog) knownPrices() price.ByProvider {
	prices := price.ByProvider{}
	for name, check := range c.checks.latest() {
		prices[name] = check.Prices
	}
	list, _ := c.providers()
	for _, p := range list.Items {
		prices[p.Name] = mergePrices(p.Prices, prices[p.Name])
	}
	return prices
}

// LatestChecks returns the provider checks that the last call of Prices or PromptPrices found, by provider. It leaves
// out a provider that has been removed since. The caller may modify the result.
func (c *Catalog) LatestChecks() map[string]v1.ProviderCheck {
	checks := maps.Clone(c.checks.latest())
	if list, ok := c.providers(); ok && list.Configuration.State != v1.ConfigurationFailed {
		maps.DeleteFunc(checks, func(name string, _ v1.ProviderCheck) bool {
			return !slices.ContainsFunc(list.Items, func(p v1.Provider) bool { return p.Name == name })
		})
	}
	return checks
}
