//go:build tools

package outages

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/traffic"
)

const (
	// outageTimeout allows for the production timing: a failed delete is retried after up to five
	// minutes, and a Pool moves one member a minute.
	outageTimeout = 12 * time.Minute
)

func TestOutage_PoolSurvivesLossOfProvider(t *testing.T) {
	t.Parallel()
	const replaceAfter = time.Minute
	f := fleettest.NewLocal(t)
	f.Write("providers.yaml", fmt.Sprintf(`providers:
- {name: east, type: local, local: {dir: %[1]s, addressRange: 127.91.1.0/24}}
- {name: west, type: local, local: {dir: %[1]s, addressRange: 127.91.2.0/24}}
`, f.InstanceDir))
	gateway := strings.Replace(f.StartAllRoles(v1.ProxySpec{}), "://", "://pool-shop:x@", 1)
	f.Expect(http.StatusCreated, http.MethodPut, fleettest.ShopPath, v1.Pool{Spec: v1.PoolSpec{
		Replicas: new(12), Spread: []v1.SpreadEntry{{Provider: "east"}, {Provider: "west"}},
		Template: v1.PoolTemplate{Spec: v1.ProxySpec{
			Port: fleettest.Port(t), DrainTimeout: "15s",
			HealthCheck: v1.HealthCheck{ReplaceAfter: v1.Duration(replaceAfter.String())},
		}},
	}})
	waitSpread(f, 6, 6)
	steady := fleettest.StartTraffic(t, gateway)
	steady.WaitServedBy(readyOn(f, "east", "west"))

	loss := loseProvider(f, "west")
	waitShop(f, func(c *assert.CollectT, status v1.PoolStatus) {
		require.Len(c, readyOn(f, "east"), 12, "%+v", status)
		require.Len(c, processesOn(f, "east"), 12)
		require.Equal(c, 12, status.ReadyReplicas)
	})
	t.Logf("back at 12 members %s after the loss; the target is %s", since(loss.from), replaceAfter+5*time.Minute)
	steady.WaitServedBy(readyOn(f, "east"))
	waitShop(f, func(c *assert.CollectT, status v1.PoolStatus) {
		for _, name := range loss.members {
			deleting, _ := f.Get(name).Status.Condition(v1.ConditionDeleting)
			require.Equal(c, v1.ReasonTransientError, deleting.Reason, "the provider refuses to delete %s", name)
		}
		require.GreaterOrEqual(c, status.StrandedReplicas, len(loss.members))
	})

	returned := time.Now()
	require.NoError(t, os.Rename(f.Path("unmounted"), recordsDir(f, "west")))
	waitShop(f, func(c *assert.CollectT, status v1.PoolStatus) {
		for _, name := range loss.members {
			require.Equal(c, http.StatusNotFound, f.Status(fleettest.ProxyPath(name)), name)
		}
		require.Zero(c, status.StrandedReplicas)
	})
	t.Logf("no stranded member %s after the return", since(returned))
	waitSpread(f, 6, 6)
	t.Logf("back at 6 and 6 members %s after the return", since(returned))
	steady.WaitServedBy(readyOn(f, "east", "west"))

	sent, failures := steady.Stop()
	unexplained := slices.DeleteFunc(slices.Clone(failures), loss.interrupted)
	t.Logf("%d requests sent; %d failed inside a dying proxy and %d otherwise",
		sent, len(failures)-len(unexplained), len(unexplained))
	assert.Empty(t, unexplained)

	f.CLI("delete", "pool", "shop", "--wait")
	f.WaitListed(0)
	require.Empty(t, f.Instances())
	require.Empty(t, f.InstanceFiles())
}

func since(start time.Time) time.Duration { return time.Since(start).Round(100 * time.Millisecond) }

// providerLoss records the members that died with their provider, and the interval in which they did.
type providerLoss struct {
	members  []string
	from, to time.Time
}

// interrupted reports whether a request was inside one of the members when it died.
func (l providerLoss) interrupted(r traffic.Request) bool {
	return slices.Contains(l.members, r.Member) && r.Start.Before(l.to) && r.End.After(l.from)
}

// loseProvider makes every call to a local provider fail, as an unmounted disk does, and kills its
// proxies.
func loseProvider(f *fleettest.Env, name string) providerLoss {
	f.T.Helper()
	loss, processes := providerLoss{members: readyOn(f, name), from: time.Now()}, processesOn(f, name)
	require.Len(f.T, loss.members, len(processes))
	require.NoError(f.T, os.Rename(recordsDir(f, name), f.Path("unmounted")))
	for _, pids := range processes {
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have noticed the move and exited
		}
	}
	f.Worker.WaitUntil(func() bool { return len(processesOn(f, name)) == 0 })
	loss.to = time.Now()
	return loss
}

// recordsDir returns the directory in which a local provider has one entry for each instance.
func recordsDir(f *fleettest.Env, provider string) string {
	return filepath.Join(f.InstanceDir, provider, "instances")
}

// processesOn is like Instances, for one provider.
func processesOn(f *fleettest.Env, provider string) map[string][]int {
	pids, err := program.FindByDir(recordsDir(f, provider))
	require.NoError(f.T, err)
	return pids
}

// readyOn returns the names of the providers' proxies that are in discovery.
func readyOn(f *fleettest.Env, providers ...string) (names []string) {
	for _, p := range f.List() {
		if _, ready := v1.EndpointOf(p); ready && slices.Contains(providers, p.Spec.Provider) {
			names = append(names, p.Metadata.Name)
		}
	}
	return names
}

// waitShop waits until check passes for the status of the Pool shop.
func waitShop(f *fleettest.Env, check func(*assert.CollectT, v1.PoolStatus)) {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		var p v1.Pool
		require.True(c, f.GetJSON(fleettest.ShopPath, &p))
		check(c, p.Status)
	}, outageTimeout, time.Second)
}

// waitSpread waits until the providers have that many ready members, and nothing else exists.
func waitSpread(f *fleettest.Env, east, west int) {
	f.T.Helper()
	waitShop(f, func(c *assert.CollectT, status v1.PoolStatus) {
		for provider, want := range map[string]int{"east": east, "west": west} {
			records, _ := os.ReadDir(recordsDir(f, provider))
			require.Len(c, readyOn(f, provider), want, "members on %s: %+v", provider, status)
			require.Len(c, records, want, "instances on %s", provider)
			require.Len(c, processesOn(f, provider), want, "processes on %s", provider)
		}
		require.Len(c, f.List(), east+west)
		require.Equal(c, east+west, status.ReadyReplicas)
		require.Zero(c, status.StrandedReplicas+status.DeletingReplicas)
	})
}
