package recorder

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/providertype/builtin"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

func TestFollow_KeepsEveryProviderThatTheWorkerLoads(t *testing.T) {
	foldertest.Enter(t, "local")
	state := foldertest.Lock(t)
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		cfg, err := settings.LoadFolder(nil)
		require.NoError(t, err)
		logf := func(format string, args ...any) { fmt.Fprintf(&out, format+"\n", args...) }
		record := NewFolder(state, allTypes())
		stop := sync.OnceFunc(Follow("providers.yaml", func() error { return record.Update(cfg) }, logf))
		defer stop()
		serve := func(name string) {
			foldertest.WriteProviders(t, "  - {name: "+name+", type: local, local: {dir: d}}\n")
			<-time.After(299 * time.Millisecond) // the worker has not loaded it yet
			synctest.Wait()
		}
		serve("brief")
		require.Contains(t, foldertest.RecordText(t), `"brief"`)

		blocker := state.Path(statedir.RecordFile + statedir.TempSuffix)
		require.NoError(t, os.Mkdir(blocker, 0o700))
		serve("late")
		require.Equal(t, 1, strings.Count(out.String(), "cannot record"))
		require.NoError(t, os.Remove(blocker))
		<-time.After(time.Second)

		foldertest.WriteProviders(t, "  - {name: last, type: local, local: {dir: d}}\n")
		stop()
		require.Regexp(t, `"brief".*"late".*"last"`, foldertest.RecordText(t))
	})
}

func TestRecord_HoldsNoSecrets(t *testing.T) {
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
	require.NoError(t, NewFolder(state, allTypes()).Update(foldertest.Settings(t)))
	require.NotContains(t, foldertest.RecordText(t), "s3cret")
	r, err := state.LoadRecord(allTypes())
	require.NoError(t, err)
	require.Len(t, r.Files, 1)
	require.Contains(t, string(r.Files[0].Entries[2].Block), "s3cret", "the current file supplies the password")

	require.NoError(t, os.Remove("providers.yaml"))
	r, err = state.LoadRecord(allTypes())
	require.NoError(t, err)
	require.Equal(t, "kubernetes namespaces=no", allTypes().Location(r.Files[0].Entries[2], ""))
}

func TestFolderRecord_OutlivesTheStateDirectory(t *testing.T) {
	installation := foldertest.Enter(t, "local")
	state := foldertest.Lock(t)
	record := NewFolder(state, allTypes())
	use := func(provider string) {
		foldertest.WriteProviders(t, hcloudfake.New(t, hcloudfake.Options{}).Provider(provider))
		cfg, err := settings.LoadFolder(nil)
		require.NoError(t, err)
		require.NoError(t, record.Update(cfg))
	}
	removeRecord := func() { require.NoError(t, os.Remove(state.Path(statedir.RecordFile))) }
	use("first")
	removeRecord()
	use("second")
	removeRecord()
	require.NoError(t, record.Rewrite())

	stored, err := state.LoadRecord(allTypes())
	require.NoError(t, err)
	require.Equal(t, installation, stored.Installation)
	current := map[string]bool{}
	for _, b := range stored.Backends() {
		current[b.Name] = b.Current
	}
	require.Equal(t, map[string]bool{"first": false, "second": true}, current)
}

func allTypes() providertype.Table { return builtin.Table(all.Factories()) }
