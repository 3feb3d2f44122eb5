package up

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

func TestListExisting_NeedsEveryProviderOnlyForANewDatabase(t *testing.T) {
	foldertest.Enter(t, "local")
	cloud := hcloudfake.New(t, hcloudfake.Options{})
	cloud.Reject(http.StatusUnauthorized, "unauthorized", "unable to authenticate")
	foldertest.WriteProviders(t, cloud.Provider("cloud"))
	f := newFleet(foldertest.Lock(t), foldertest.LocalOnly(), io.Discard)
	_, err := f.listExisting(t.Context(), foldertest.Settings(t), false)
	require.ErrorContains(t, err, "nothing was started")

	existing, err := f.listExisting(t.Context(), foldertest.Settings(t), true)
	require.NoError(t, err)
	require.ErrorContains(t, existing.CurrentErr(), `provider "cloud" cannot be listed`)
}
