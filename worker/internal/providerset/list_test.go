package providerset

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
)

// hourly is a provider that bills each started hour.
type hourly struct{ providers.Provider }

func (h hourly) Unwrap() providers.Provider { return h.Provider }

func (hourly) BillingIncrement() time.Duration { return time.Hour }

func TestProviderList_HasStatedPricesAndTheBillingIncrement(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "providers.yaml")
	text := "providers: [{name: a, type: local, local: {dir: '" + dir + "'}, price: {currency: USD, address: 2}}]"
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	factory := registry.NewFactory(local.Type,
		func(ctx context.Context, env registry.Env, cfg local.Config) (providers.Provider, error) {
			p, err := local.New(ctx, env.Name, env.Installation, cfg)
			return hourly{p}, err
		})
	live := registry.NewLive(registry.LiveOptions{
		File: path, Options: registry.Options{Installation: "test", Factories: []registry.Factory{factory}},
	})
	require.NoError(t, live.Load(t.Context()))
	defer func() { require.NoError(t, live.Close()) }()

	list := (&Set{Live: live}).List()
	require.Equal(t, new(2.0), list.Items[0].Prices.Other.Address)
	require.Nil(t, list.Items[0].Prices.Other.Instance)
	require.Equal(t, time.Hour, list.Items[0].BillingIncrement)
}
