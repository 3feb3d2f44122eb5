package statedir

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
)

func TestRecord_PriceIsNotAnotherBackend(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "providers.yaml")
	r := NewRecord(localOnly())
	for _, block := range []string{"null", "{currency: USD, address: 1}", "{currency: USD, address: 2}"} {
		text := "providers: [{name: a, type: local, local: {dir: x}, price: " + block + "}]"
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		rejected, err := r.Add(path, "")
		require.NoError(t, err)
		require.NoError(t, rejected)
		require.Len(t, r.Files, 1, block)
	}
}

// localOnly links no cloud's SDK.
func localOnly() providertype.Table {
	construct := func(ctx context.Context, env registry.Env, cfg local.Config) (providers.Provider, error) {
		return local.New(ctx, env.Name, env.Installation, cfg)
	}
	return providertype.Table{Factories: []registry.Factory{registry.NewFactory(local.Type, construct)}}
}
