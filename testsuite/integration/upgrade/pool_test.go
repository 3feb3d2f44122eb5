//go:build tools

package upgrade

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	poolsPath = "/v1/namespaces/default/pools/"
	// The Pool has a surge of one and may not lose a ready member, so it replaces one at a time.
	rotatingReplicas = 4
	// replacedByRelease is how many members the release replaces before the upgrade.
	replacedByRelease = 2
)

func TestUpgrade_FinishesPoolRotation(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstWithPools, testFinishesPoolRotation)
}

func testFinishesPoolRotation(t *testing.T, from release) {
	target := startGatedTarget(t, rotatingReplicas+replacedByRelease)
	f := fleettest.NewLocalWithoutTemporal(t)
	f.Bin = from.build(t)
	f.Trust(target.Server)
	f.StartBareTemporal()
	f.StartWorker()
	temporal := workflows{t.Context(), f.DialTemporal()}
	putPool(f, "shop", rotatingReplicas, target)
	old := f.WaitMembers(rotatingReplicas)
	f.CLI("rotate", "shop")
	fleettest.Eventually(t, target.hasRefused, "the rotation reaches the member that cannot become ready")
	waitMidRotation(f, old)
	instances := f.Instances()
	requireReplays(f, "--config", "worker.yaml")
	f.Worker.Interrupt()

	f.Bin = fleettest.Programs()
	f.StartWorker()
	f.Expect(http.StatusOK, http.MethodGet, poolsPath+"shop/timeline", nil) // a query, so the worker replays the history
	started := waitMidRotation(f, old)
	require.Equal(t, instances, f.Instances(), "the upgrade alone changes no instance")

	target.open()
	waitRotated(f)
	members := f.WaitMembers(rotatingReplicas)
	require.Subset(t, members, started, "the members that the release created stay")
	everyMember := slices.Concat(old, members)
	require.Equal(t, rotatingReplicas, temporal.fewestReady(t, everyMember, rotatingReplicas), "the fewest ready members")

	putPool(f, "fresh", 0, target)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Equal(c, temporal.poolVersion(c, "fresh"), temporal.poolVersion(c, "shop"))
	}, fleettest.Timeout, fleettest.Tick, "the Pool moves to the newest workflow version unprompted")

	f.CLI("delete", "pool", "fresh", "--wait")
	f.CLI("delete", "pool", "shop", "--wait")
	require.Empty(t, f.Instances())
	require.Empty(t, f.InstanceFiles())
	ids := []string{pool.WorkflowID("default", "shop"), pool.WorkflowID("default", "fresh")}
	for _, name := range everyMember {
		ids = append(ids, proxy.WorkflowID("default", name))
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.ElementsMatch(c, ids, temporal.completed(c))
	}, fleettest.Timeout, fleettest.Tick, "each member was replaced exactly once, and no workflow is left")
	for _, id := range ids {
		temporal.requireNoFailedTask(t, id)
	}
	require.NotContains(t, f.Worker.Log.String(), "Failed to process workflow task", "in a workflow of any type")
}

// gatedTarget is a probe target that serves a limited number of proxies until it is opened. A
// member that it refuses never becomes ready, which holds a rotation for as long as a test needs.
// It tells local proxies apart by their loopback addresses.
type gatedTarget struct {
	*httptest.Server

	mu       sync.Mutex
	limit    int
	admitted map[string]bool
	refused  bool
}

func startGatedTarget(t *testing.T, limit int) *gatedTarget {
	t.Helper()
	g := &gatedTarget{limit: limit, admitted: map[string]bool{}}
	g.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	g.Config.ErrorLog = log.New(io.Discard, "", 0) // it logs every refusal
	g.TLS = &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		return nil, g.admit(hello.Conn.RemoteAddr().(*net.TCPAddr).IP.String())
	}}
	g.StartTLS()
	t.Cleanup(g.Close)
	return g
}

func (g *gatedTarget) admit(ip string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case ip == "127.0.0.1": // the worker's control probe
	case g.admitted[ip] || len(g.admitted) < g.limit:
		g.admitted[ip] = true
	default:
		g.refused = true
		return errors.New("refused")
	}
	return nil
}

func (g *gatedTarget) hasRefused() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.refused
}

func (g *gatedTarget) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.limit = math.MaxInt
}

func putPool(f *fleettest.Env, name string, replicas int, target *gatedTarget) {
	f.T.Helper()
	mustCall(f, http.MethodPut, poolsPath+name, fmt.Sprintf(`{"spec": {
		"replicas": %d, "rollout": {"maxSurge": 1, "maxUnavailable": 0},
		"template": {"spec": {"provider": "local", "port": %d, "drainTimeout": "1s", "healthCheck": {"target": %q}}}}}`,
		replicas, fleettest.Port(f.T), target.Listener.Addr()))
}

// waitMidRotation waits until replacedByRelease of the old members have been replaced, and the next
// new member waits for its first probe to pass. It returns the names of the new members.
func waitMidRotation(f *fleettest.Env, old []string) (started []string) {
	f.T.Helper()
	type counts struct{ oldReady, newReady, newAwaitingProbe, all int }
	want := counts{
		oldReady: rotatingReplicas - replacedByRelease, newReady: replacedByRelease, newAwaitingProbe: 1,
		all: rotatingReplicas + 1,
	}
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		members := f.List()
		got := counts{all: len(members)}
		started = nil
		for _, p := range members {
			_, ready := v1.EndpointOf(p)
			isOld := slices.Contains(old, p.Metadata.Name)
			if !isOld {
				started = append(started, p.Metadata.Name)
			}
			switch {
			case ready && isOld:
				got.oldReady++
			case ready:
				got.newReady++
			case !isOld && p.Status.AwaitingProbe:
				got.newAwaitingProbe++
			}
		}
		require.Equal(c, want, got)
	}, fleettest.Timeout, fleettest.Tick, "the Pool is in mid-rotation")
	return started
}

// waitRotated waits until the Pool shop has only members that are newer than its rotate request.
func waitRotated(f *fleettest.Env) {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		var p v1.Pool
		require.True(c, f.GetJSON(poolsPath+"shop", &p))
		require.Equal(c, v1.PoolReady, p.Status.Phase)
		require.Equal(c, rotatingReplicas, p.Status.UpdatedReplicas)
		require.Equal(c, rotatingReplicas, p.Status.Replicas)
		require.Zero(c, p.Status.DeletingReplicas)
	}, fleettest.Timeout, fleettest.Tick, "the rotation finishes")
}
