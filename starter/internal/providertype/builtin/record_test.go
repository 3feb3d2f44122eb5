package builtin_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/starter/internal/providertype/builtin"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/recorder"
)

func TestRecord_HoldsNoSecrets(t *testing.T) {
	types := builtin.Table(all.Factories())
	foldertest.Enter(t, "local")
	state := foldertest.Lock(t)
	foldertest.WriteProviders(t, `
  - {name: pasted, type: hetzner, hetzner: {token: s3cret}}
  - {name: gcp, type: gcp, gcp: {endpoint: "https://u:s3cret@127.0.0.1"}}
  - {name: kvm, type: kvm, kvm: {images: {i: {url: "https://127.0.0.1/i?signature=s3cret"}}}}
  - name: pods
    type: kubernetes
    kubernetes:
      namespace: no
      proxy_url: http://u:s3cret@127.0.0.1:1
      podTemplate: {spec: {containers: [{env: [{name: KEY, value: s3cret}]}]}}
  - {name: droplets, type: digitalocean, digitalocean: {endpoint: "https://u:s3cret@127.0.0.1"}}
`)
	require.NoError(t, recorder.NewFolder(state, types).Update(foldertest.Settings(t)))
	require.NotContains(t, foldertest.RecordText(t), "s3cret")
	r, err := state.LoadRecord(types)
	require.NoError(t, err)
	require.Len(t, r.Files, 1)
	require.Contains(t, string(r.Files[0].Entries[2].Block), "s3cret", "the current file supplies the password")

	require.NoError(t, os.Remove("providers.yaml"))
	r, err = state.LoadRecord(types)
	require.NoError(t, err)
	require.Equal(t, "kubernetes namespaces=no", types.Location(r.Files[0].Entries[2], ""))
}
