package providerset

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
)

func TestProviderList_HasStatedPrices(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "providers.yaml")
	text := "providers: [{name: a, type: local, local: {dir: '" + dir + "'}, price: {currency: USD, address: 2}}]"
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	factory := registry.NewFactory(local.Type,
		func(ctx context.Context, env registry.Env, cfg local.Config) (providers.Provider, error) {
			return local.New(ctx, env.Name, env.Installation, cfg)
		})
	live := registry.NewLive(registry.LiveOptions{
		File: path, Options: registry.Options{Installation: "test", Factories: []registry.Factory{factory}},
	})
	require.NoError(t, live.Load(t.Context()))
	defer func() { require.NoError(t, live.Close()) }()

	list := (&Set{Live: live}).List()
	require.Equal(t, new(2.0), list.Items[0].Prices.Other.Address)
	require.Nil(t, list.Items[0].Prices.Other.Instance)
}
