package providercheck

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/payload"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

const (
	// priceTimeout is short because the check waits for the prices, and is useful without them.
	priceTimeout = 5 * time.Second
	// maxPriceBytes is the part of maxResultBytes that all prices together may take.
	maxPriceBytes = 32 << 10
)

// startPricing reads the prices of p beside its check, so that a failure here cannot make the
// provider unready. Both use p, so the check must call checked in place of release. The function
// finish waits for the prices and adds them to a result.
func startPricing(
	ctx context.Context, name string, p providers.Provider, release func(),
) (checked func(), finish func(*Result)) {
	var finished atomic.Int32
	done := func() {
		if finished.Add(1) == 2 {
			release()
		}
	}
	prices := make(chan *v1.ProviderPrices, 1)
	go func() { prices <- readPrices(ctx, name, p, done) }()
	return done, func(res *Result) { res.Prices = <-prices }
}

// readPrices calls done once it no longer uses p, which is after it returns if p hangs.
func readPrices(ctx context.Context, name string, p providers.Provider, done func()) *v1.ProviderPrices {
	ctx, cancel := context.WithTimeout(ctx, priceTimeout)
	defer cancel()
	ctx = providers.WithLogger(ctx, providers.Logger(ctx).With(slog.String("provider", name)))
	stated := make(chan price.Table, 1) // still reported if the backend then hangs or panics
	r := invoke.Guard(ctx, name, func(ctx context.Context) (price.Table, error) {
		defer done()
		stated <- price.Stated(p)
		return price.Of(ctx, p)
	})
	if r.Err == nil {
		return r.Value.Shorten(price.MaxTypes).API()
	}
	prices := &v1.ProviderPrices{}
	if len(stated) > 0 {
		prices = cmp.Or((<-stated).API(), prices)
	}
	prices.Error = plaintext.Truncate(r.Err.Error(), payload.MaxDetail)
	return prices
}

// truncatePrices keeps all prices if they fit in maxPriceBytes. Otherwise it keeps only those of the
// default machine types, for as many providers as fit.
func truncatePrices(results []Result) {
	all := make([]*v1.ProviderPrices, len(results))
	for i, res := range results {
		all[i] = res.Prices
	}
	if raw, err := json.Marshal(all); err == nil && len(raw) <= maxPriceBytes {
		return
	}
	for i, prices := range all {
		if short := price.FromAPI(prices).Shorten(0).API(); short != nil {
			short.Error, all[i] = prices.Error, short
		}
	}
	kept := payload.Take(&payload.Budget{Lines: len(all), Bytes: maxPriceBytes}, all)
	clear(all[len(kept):])
	for i := range results {
		results[i].Prices = all[i]
	}
}
