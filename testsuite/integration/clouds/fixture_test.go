//go:build tools

package clouds

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// fixture is an installation with one Pool, named shop.
type fixture struct {
	*fleettest.Env
	port int // of every proxy

	mu     sync.Mutex
	guests map[netip.Addr]bool
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	return &fixture{Env: fleettest.New(t), port: fleettest.Port(t), guests: map[netip.Addr]bool{}}
}

// addresses returns the address function of one cloud. A forward proxy listens on each address, so
// that members pass their first probe.
func (f *fixture) addresses(cloud byte) func(n int) netip.Addr {
	return func(n int) netip.Addr {
		addr := netip.AddrFrom4([4]byte{127, cloud, byte(n / 250), byte(1 + n%250)})
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.guests[addr] {
			return addr
		}
		f.guests[addr] = true
		l, err := net.Listen("tcp", fmt.Sprintf("%s:%d", addr, f.port))
		if assert.NoError(f.T, err) {
			go func() { _ = local.Serve(f.T.Context(), l, slog.New(slog.DiscardHandler)) }()
		}
		return addr
	}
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

// writePool writes the Pool with further lines of its spec, and returns the file's path.
func (f *fixture) writePool(replicas int, spec string) string {
	return f.Write("pool.yaml", fmt.Sprintf(`kind: Pool
metadata: {name: shop}
spec:
  replicas: %d
  template: {spec: {port: %d, drainTimeout: 1s, cloudInit: {inline: "#cloud-config"}}}
  %s
`, replicas, f.port, spec))
}

// await runs a CLI command and waits for its effect.
func (f *fixture) await(args ...string) string {
	f.T.Helper()
	return f.Run("starter", append(args, "--wait", "--timeout", "10m")...)
}

func (f *fixture) status() v1.PoolStatus {
	f.T.Helper()
	var pool v1.Pool
	require.True(f.T, f.GetJSON("/v1/namespaces/default/pools/shop", &pool))
	return pool.Status
}
