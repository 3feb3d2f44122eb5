//go:build tools

package clouds

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// fixture is an installation with one Pool, named shop.
type fixture struct {
	*fleettest.Env
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	return &fixture{Env: fleettest.New(t)}
}

// start starts Temporal and a worker with the given entries of a providers file.
func (f *fixture) start(providers ...string) {
	f.T.Helper()
	f.Setenv("AWS_EC2_METADATA_DISABLED", true)
	f.Write("providers.yaml", "providers:\n"+strings.Join(providers, ""))
	f.WriteConfig("clouds", "")
	f.StartTemporal()
	f.StartWorker()
}

// openSquid gives each guest a proxy without a login.
const openSquid = "#cloud-config\nwrite_files: [{path: /etc/squid/squid.conf, content: http_port 3128}]"

// writePool writes the Pool with further lines of its spec, and returns the file's path.
func (f *fixture) writePool(replicas int, spec string) string {
	return f.Write("pool.yaml", fmt.Sprintf(`kind: Pool
metadata: {name: shop}
spec:
  replicas: %d
  template: {spec: {port: 3128, drainTimeout: 1s, cloudInit: {inline: %q}}}
  %s
`, replicas, openSquid, spec))
}

// await runs a CLI command and waits for its effect.
func (f *fixture) await(args ...string) string {
	f.T.Helper()
	return f.Run("egressfleet", append(args, "--wait", "--timeout", "10m")...)
}

func (f *fixture) status() v1.PoolStatus {
	f.T.Helper()
	var pool v1.Pool
	require.True(f.T, f.GetJSON("/v1/namespaces/default/pools/shop", &pool))
	return pool.Status
}
