package rest

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

const (
	checksTTL = 5 * time.Second
	// checksTimeout is short because the provider list is useful without the checks.
	checksTimeout = 2 * time.Second
)

// ListProviders lists this process's providers. It works while Temporal is unavailable.
func (h *Handler) ListProviders(
	ctx context.Context, _ openapi.ListProvidersRequestObject,
) (openapi.ListProvidersResponseObject, error) {
	list, ok := h.Providers(ctx)
	if !ok {
		return nil, problem.ProvidersUnknown.New("this process has no providers file; query a worker, or set providersFile")
	}
	return openapi.ListProviders200JSONResponse(list), nil
}

// Providers returns the providers with their latest checks, or false without a providers file.
func (c *Catalog) Providers(ctx context.Context) (v1.ProviderList, bool) {
	list, ok := c.providers()
	if !ok {
		return list, false
	}
	status, results := c.checks.get(ctx, c.lastChecks, c.clock)
	list.Checks = status
	list.Items = slices.Clone(list.Items)
	for i, p := range list.Items {
		if check, ok := results[p.Name]; ok {
			list.Items[i].Check, list.Items[i].Prices = &check, mergePrices(p.Prices, check.Prices)
		}
	}
	return list, true
}

// mergePrices prefers the backend's prices, which only a check has. Otherwise it prefers this
// process's providers file, so that an edit shows before the next check.
func mergePrices(stated, checked *v1.ProviderPrices) *v1.ProviderPrices {
	if stated == nil || checked == nil {
		return cmp.Or(stated, checked)
	}
	if fromBackend := checked.Currency != "" && checked.Source != price.BlockSource; fromBackend {
		return checked
	}
	merged := *stated
	merged.Error = checked.Error
	return &merged
}

// checkCache caches the latest provider check. After an error it retains the previous results.
type checkCache struct {
	mu     sync.Mutex
	expiry time.Time
	status v1.ProviderChecks
	// results are by provider. They can be read while a fetch holds mu.
	results atomic.Pointer[map[string]v1.ProviderCheck]
}

func (c *checkCache) latest() map[string]v1.ProviderCheck {
	if results := c.results.Load(); results != nil {
		return *results
	}
	return nil
}

func (c *checkCache) get(
	ctx context.Context, lastChecks LastChecks, clock fleetview.Clock,
) (v1.ProviderChecks, map[string]v1.ProviderCheck) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := clock.Now(); !now.Before(c.expiry) {
		c.fetch(ctx, lastChecks)
		c.expiry = now.Add(checksTTL)
	}
	return c.status, c.latest()
}

func (c *checkCache) fetch(ctx context.Context, lastChecks LastChecks) {
	// Detach from the request, so that a client's disconnect is not cached as an error.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checksTimeout)
	defer cancel()
	at, results, err := lastChecks(ctx)
	switch first, pending := errors.AsType[*fleet.FirstRunError](err); {
	case pending:
		c.status = v1.ProviderChecks{FirstAt: first.At.UTC()}
	case err != nil:
		c.status.Error, c.status.FirstAt = err.Error(), time.Time{}
	default:
		c.status = v1.ProviderChecks{CheckedAt: at.UTC()}
		c.results.Store(&results)
	}
}
