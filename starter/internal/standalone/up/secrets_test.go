package up

import (
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
)

func TestMissingSecrets_StopAllOnlyWithoutAnotherExit(t *testing.T) {
	t.Parallel()
	whole := manifest.Entry{Proxy: &v1.Proxy{}}
	lacking := manifest.Entry{Proxy: &v1.Proxy{Spec: v1.ProxySpec{AuthRef: &v1.SecretRef{Name: "a", Key: "b"}}}}
	for name, tc := range map[string]struct {
		entries             []manifest.Entry
		list                string
		isMissing, stopsAll bool
	}{
		"no object":      {nil, "", false, false},
		"a clone":        {[]manifest.Entry{lacking}, "", true, true},
		"another object": {[]manifest.Entry{lacking, whole}, "", true, false},
		"a list":         {[]manifest.Entry{lacking}, "list.txt", true, false},
	} {
		var cfg settings.Folder
		cfg.SecretsDir = t.TempDir()
		cfg.Gateway.UpstreamsFile = tc.list
		stopsAll, err := missingSecrets(cfg, tc.entries)
		require.Equal(t, tc.isMissing, err != nil, name)
		require.Equal(t, tc.stopsAll, stopsAll, name)
	}
}

func TestCheckSecrets_WarnsOfACloudInitThatIsNotYAML(t *testing.T) {
	spec := v1.ProxySpec{CloudInit: v1.CloudInit{SecretRef: &v1.SecretRef{Name: "a", Key: "b"}}}
	found := findings{entries: []manifest.Entry{{Proxy: &v1.Proxy{Spec: spec}}}}
	for text, want := range map[string]string{"a: [": "will ignore .* not valid YAML", "a: []": "^$"} {
		t.Setenv("EGRESSFLEET_SECRET_A_B", "#cloud-config\n"+text)
		var out strings.Builder
		f := &Fleet{out: &out, owner: ownedByRuns}
		require.NoError(t, f.checkSecrets(settings.Folder{}, found))
		require.Regexp(t, want, out.String())
	}
}

func TestLacksFile_IsFalseForADaemonThatHasNotStarted(t *testing.T) {
	t.Chdir(t.TempDir())
	_, err := os.ReadFile("token")
	require.True(t, lacksFile(err))
	_, err = new(net.Dialer).DialContext(t.Context(), "unix", "libvirt-sock")
	require.False(t, lacksFile(err))
}
