package providercheck_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// quoter is a healthy provider with stubbed Quotes.
type quoter struct {
	quotes func() ([]providers.Price, error)
	providers.Provider
}

func (q quoter) Quotes(context.Context) ([]providers.Price, error) { return q.quotes() }
func (quoter) Check(context.Context) []providers.TargetStatus {
	return []providers.TargetStatus{{Target: "a", Ready: true, Reason: providers.ReasonReachable}}
}

// checkAll also returns the number of providers that are still in use.
func checkAll(t *testing.T, all map[string]providers.Provider) ([]providercheck.Result, *atomic.Int64) {
	t.Helper()
	var held atomic.Int64
	acts := &providercheck.Activities{Lookup: func(name string) (providers.Provider, func(), bool) {
		held.Add(1)
		return all[name], func() { held.Add(-1) }, true
	}}
	results, err := acts.CheckProviders(t.Context(), slices.Sorted(maps.Keys(all)))
	require.NoError(t, err)
	return results, &held
}

func TestCheck_PricingFailureLeavesProviderReady(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		unblock := make(chan struct{})
		all := map[string]providers.Provider{}
		for want, quotes := range map[string]func() ([]providers.Price, error){
			"503":            func() ([]providers.Price, error) { return nil, errors.New(strings.Repeat("503 ", 999)) },
			"did not return": func() ([]providers.Price, error) { <-unblock; return nil, nil },
			"nil map":        func() ([]providers.Price, error) { panic("nil map") },
		} {
			all[want] = price.Attach(quoter{quotes: quotes}, price.Table{Currency: "USD"})
		}
		results, held := checkAll(t, all)
		close(unblock)
		for _, r := range results {
			require.True(t, r.Targets[0].Ready, r.Provider)
			require.Contains(t, strings.TrimPrefix(r.Prices.Error, r.Provider), r.Provider)
			require.Less(t, len(r.Prices.Error), 256)
			require.Equal(t, "USD", r.Prices.Currency, "the price block stands in")
		}
		synctest.Wait()
		require.Zero(t, held.Load())
	})
}

func TestCheck_OmitsUnknownPrices(t *testing.T) {
	t.Parallel()
	results, _ := checkAll(t, map[string]providers.Provider{"a": fake.New("a")})
	require.Nil(t, results[0].Prices)
}

func TestCheck_LimitsSizeOfPrices(t *testing.T) {
	t.Parallel()
	var catalogue []providers.Price
	for i := range 500 {
		catalogue = append(catalogue, providers.Price{
			Currency: "EUR", MachineType: fmt.Sprint("type-", i), Instance: new(5.0),
		})
	}
	for count, wantTypes := range map[int]int{1: 1 + price.MaxTypes, 50: 1, 500: 1} {
		all := map[string]providers.Provider{}
		for i := range count {
			all[fmt.Sprint("p", i)] = quoter{quotes: func() ([]providers.Price, error) { return catalogue, nil }}
		}
		results, _ := checkAll(t, all)
		require.Len(t, results[0].Prices.MachineTypes, wantTypes)
		require.Contains(t, results[0].Prices.MachineTypes, "type-0")
		require.Len(t, results[count-1].Targets, 1)
		raw, err := json.Marshal(results)
		require.NoError(t, err)
		require.Less(t, len(raw), 128<<10)
	}
}
