package up

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
)

func TestListExisting_NeedsEveryProviderOnlyForANewDatabase(t *testing.T) {
	foldertest.Enter(t, "local")
	foldertest.WriteProviders(t, "  - {name: cloud, type: local, local: {dir: d, executable: gone}}\n")
	f := newFleet(foldertest.Lock(t), foldertest.LocalOnly(), io.Discard)
	_, err := f.listExisting(t.Context(), foldertest.Settings(t), findings{})
	require.ErrorContains(t, err, "nothing was started")

	existing, err := f.listExisting(t.Context(), foldertest.Settings(t), findings{hasFleet: true})
	require.NoError(t, err)
	require.ErrorContains(t, existing.CurrentErr(), `provider "cloud" cannot be listed`)
}
