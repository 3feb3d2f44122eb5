package guides_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/docs/samples"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
)

// testsuite/e2e also applies these samples to a running worker.
func TestSamples_AreValidForEveryProviderType(t *testing.T) {
	t.Parallel()
	for _, f := range all.Factories() {
		entries, err := registry.LoadFile(filepath.Join(root, "docs", "samples", f.Type(), "providers.yaml"))
		require.NoError(t, err)
		set, err := registry.Build(t.Context(), registry.Options{
			Installation: "sample", Entries: entries, Factories: all.Factories(),
		})
		require.NoError(t, err)
		require.NotEmpty(t, set.Names())
		for _, e := range entries {
			require.Equal(t, f.Type(), e.Type, "a sample may only use its own provider type")
		}
		p := sampleProxy(t, f.Type())
		_, configured := set.Lookup(p.Spec.Provider)
		require.True(t, configured, "spec.provider %q is not one of %v", p.Spec.Provider, set.Names())
		require.NoError(t, p.Spec.Validate())
		require.NoError(t, set.Close())
	}
}

// testsuite/integration/kvm boots the sample cloud-init.
func TestSamples_VMsUseTheSampleCloudInit(t *testing.T) {
	t.Parallel()
	cloudInit := samples.CloudInit("crawler:secret")
	require.True(t, strings.HasPrefix(cloudInit, "#cloud-config\n"), "cloud-init requires this header")
	require.Contains(t, cloudInit, " crawler:secret\n")
	for _, typ := range []string{"aws", "digitalocean", "gcp", "hetzner", "kvm"} {
		spec := sampleProxy(t, typ).Spec
		require.Equal(t, &v1.SecretRef{Name: "proxy", Key: "cloud-init"}, spec.CloudInit.SecretRef, typ)
		require.Equal(t, &v1.SecretRef{Name: "proxy", Key: "login"}, spec.AuthRef, typ)
		require.Contains(t, cloudInit, fmt.Sprintf("http_port %d\n", spec.Port), typ)
	}
}

func sampleProxy(t *testing.T, typ string) (p v1.Proxy) {
	t.Helper()
	asJSON, err := yaml.YAMLToJSONStrict([]byte(read(t, "docs", "samples", typ, "proxy.yaml")))
	require.NoError(t, err)
	decoder := json.NewDecoder(strings.NewReader(string(asJSON)))
	decoder.DisallowUnknownFields()
	require.NoError(t, decoder.Decode(&p))
	return p
}

// The suite "operator" runs that file.
func TestSamples_TheTemporalGuideShowsTheJobThatIsTested(t *testing.T) {
	t.Parallel()
	_, shown, found := strings.Cut(read(t, "docs", "guides", "temporal.md"), "```go\n")
	require.True(t, found)
	shown, _, _ = strings.Cut(shown, "```")
	require.Contains(t, read(t, "docs", "samples", "crawljob", "crawljob.go"), shown)
}
