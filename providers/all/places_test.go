package all_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

func TestPlaces_ChangeOnlyWithWhatSelectsTheInstances(t *testing.T) {
	t.Parallel()
	const (
		token      = "secret-1"
		keys       = "[default]\naws_access_key_id = secret-1\naws_secret_access_key = key\n"
		kubeconfig = `{apiVersion: v1, kind: Config, current-context: c, users: [{name: u, user: {token: secret-1}}],
contexts: [{name: c, context: {cluster: k, user: u}}], clusters: [{name: k, cluster: {server: "https://127.0.0.1:1"}}]}`
		cloud = `credentialsFile: FILE, endpoint: "http://127.0.0.1:1", sourceRanges: [192.0.2.1/32]`
	)
	type edit struct{ old, new string } // of the block and the credentials
	endpoint := edit{"127.0.0.1:1", "127.0.0.1:2"}
	secret := edit{"secret-1", "secret-2"}
	ranges := edit{"192.0.2.1", "192.0.2.2"}

	for typ, c := range map[string]struct {
		block, credentials string
		moving, harmless   []edit
	}{
		"hetzner":      {cloud, token, []edit{endpoint, secret}, []edit{ranges}},
		"digitalocean": {cloud, token, []edit{endpoint, secret}, []edit{ranges}},
		"aws": {
			cloud + ", regions: [us-east-1]", keys,
			[]edit{endpoint, secret},
			[]edit{ranges, {"east-1", "east-2"}},
		},
		"gcp": {
			`project: project-a, zones: [us-east1-b], endpoint: "http://127.0.0.1:1", insecureNoAuthentication: true`, "",
			[]edit{endpoint, {"project-a", "project-b"}},
			[]edit{{"east1-b", "east1-c"}},
		},
		"kubernetes": {
			"kubeconfig: FILE, namespace: egress, clusterRanges: [192.0.2.1/32], deniedTargets: []", kubeconfig,
			[]edit{endpoint, {"egress", "other"}},
			[]edit{ranges, secret},
		},
		"kvm": {
			`hosts: [{name: nas1, address: "127.0.0.1:1", user: u, keyFile: FILE.key, knownHostsFile: FILE.hosts}],
images: {a: {url: "https://127.0.0.1:3/a", format: qcow2, sha256: "` + strings.Repeat("0", 64) + `"}},
machineTypes: {small: {vcpus: 1, memory: 512Mi, disk: 4Gi}}`, "",
			[]edit{endpoint, {"nas1", "nas2"}},
			[]edit{{"512Mi", "1Gi"}, {".key", ".next"}},
		},
	} {
		t.Run(typ, func(t *testing.T) {
			t.Parallel()
			placesAfter := func(e edit) []string {
				file := filepath.Join(t.TempDir(), "credentials")
				require.NoError(t, os.WriteFile(file, []byte(strings.Replace(c.credentials, e.old, e.new, 1)), 0o600))
				block := strings.ReplaceAll(strings.Replace(c.block, e.old, e.new, 1), "FILE", file)
				set, err := registry.Build(t.Context(), registry.Options{
					Installation: "test", Factories: all.Factories(),
					Entries: []registry.Entry{{Name: "p", Type: typ, Block: []byte("{" + block + "}")}},
				})
				require.NoError(t, err)
				defer func() { require.NoError(t, set.Close()) }()
				p, _ := set.Lookup("p")
				return cloudapi.PlacesOf(p)
			}

			before := placesAfter(edit{})
			require.Len(t, before, 1)
			require.Regexp(t, `^[0-9a-f]{16}$`, before[0])
			for _, e := range c.moving {
				require.NotEqual(t, before, placesAfter(e), e)
			}
			for _, e := range c.harmless {
				require.Equal(t, before, placesAfter(e), e)
			}
		})
	}
}
