package up

import (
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
