//go:build integration && linux

package kvm

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

// reportEnv names the file that receives the summary line.
const reportEnv = "KVM_REPORT"

func TestInitPool_ServesOverTLSAndSurvivesHostPartition(t *testing.T) {
	f := newFixture(t)
	f.checkTrace()
	start := time.Now()
	f.Run("egressfleet", "apply", "-f", "fleet/pool.yaml")
	// The second member would start only after the first is healthy, and double the time.
	f.Run("egressfleet", "scale", "default", "--replicas", "1")
	p := f.waitHealthy(f.waitListed(1)[0].Metadata.Name)
	putToHealthy := time.Since(start)
	endpoint := fmt.Sprintf("https://%s:3128", p.Status.IP)
	f.waitDiscovered(endpoint)
	require.Equal(t, p.Status.IP, p.Status.EgressIP, "the target sees the guest itself")
	require.Contains(t, f.fetch(), p.Status.IP)

	g := f.guest(p)
	t.Run("installs Squid", g.testInstallation)
	t.Run("installs no updates", g.testAutomaticUpdates)
	t.Run("has swap", g.testSwap)
	t.Run("requires the login", g.testLogin)
	t.Run("adds no headers", g.testHeaders)
	t.Run("limits ports", g.testPorts)
	t.Run("denies internal destinations", g.testDestinations)
	t.Run("hides the login and the site", func(t *testing.T) { f.testCapture(t, g) })

	replaced := f.partition(p, endpoint)
	t.Run("starts again after a kill", g.testKill)
	t.Run("repeats a failed install", g.testFailedInstall)
	t.Run("accepts any characters in a login", g.testUnusualLogin)
	t.Run("stays closed without its key", g.testMissingKey)
	t.Run("stays closed without a login", g.testUneditedLogin)
	f.Run("egressfleet", "delete", "pool", "default", "--wait", "--timeout", "10m")
	domains, volumes := f.leftovers()
	f.report(fmt.Sprintf("kvm: put_to_healthy=%.0fs replaced_during_partition=%d left_domains=%d left_volumes=%d",
		putToHealthy.Seconds(), replaced, len(domains), len(volumes)))
	require.Zero(t, replaced)
	require.Empty(t, domains)
	require.Empty(t, volumes)
}

func (f *fixture) waitListed(n int) (proxies []v1.Proxy) {
	f.T.Helper()
	fleettest.Eventually(f.T, func() bool { proxies = f.List(); return len(proxies) == n })
	return proxies
}

// checkTrace checks that the trace of a request for a Proxy reaches libvirt and contains no secret.
func (f *fixture) checkTrace() {
	f.T.Helper()
	const name = "traced"
	f.Create(name, v1.ProxySpec{
		Provider: "kvm", Port: 3128, Placement: v1.Placement{MachineType: tiny, Image: tiny},
		AuthRef:     &v1.SecretRef{Name: "proxy", Key: "login"},
		CloudInit:   v1.CloudInit{SecretRef: &v1.SecretRef{Name: "proxy", Key: "cloud-init"}},
		HealthCheck: v1.HealthCheck{Disabled: true},
	})
	fleettest.Eventually(f.T, func() bool {
		return f.jaeger.RequestTrace(http.MethodPut, name).HasCreate("kvm.DomainCreate")
	},
		"no span chain from the request to libvirt:\n%s", f.jaeger.RequestTrace(http.MethodPut, name).Tree())
	_, raw := f.jaeger.Traces(nil)
	require.NotContains(f.T, raw, "squid.conf", "cloud-init leaked into a span")
	require.NotContains(f.T, raw, passwordOf(f.login), "the password leaked into a span")
	f.Delete(name)
	f.WaitGone(name)
	f.waitListed(0)
}

// partition disconnects p's host, runs every sweep, reconnects it and waits until p serves
// again. It returns the number of domains created in the meantime.
func (f *fixture) partition(p v1.Proxy, endpoint string) (replaced int) {
	h, _ := f.locate(f.T, p.Status.ProviderID)
	before := f.uuids()
	require.Len(f.T, before, 1)
	stop := f.watch(before)

	require.NoError(f.T, h.Disconnect())
	f.probe()
	fleettest.Eventually(f.T, func() bool { return len(f.endpoints()) == 0 })
	var drifted drift.Result
	require.NoError(f.T, f.fleet.RunSweep(f.T.Context(), schedules.DriftSweep(), drift.Input{}, &drifted))
	var collected gc.Result
	require.NoError(f.T, f.fleet.RunSweep(f.T.Context(), schedules.OrphanGC(), gc.Input{}, &collected))
	require.NotEmpty(f.T, drifted.Sweeps)
	require.NotEmpty(f.T, collected.Sweeps)

	require.NoError(f.T, h.Reconnect())
	recovered := f.waitHealthy(p.Metadata.Name)
	f.waitDiscovered(endpoint)
	require.Contains(f.T, f.fetch(), p.Status.IP)
	require.Equal(f.T, p.Status.ProviderID, recovered.Status.ProviderID)
	require.Equal(f.T, p.Status.InstanceCreatedAt, recovered.Status.InstanceCreatedAt)
	return stop()
}

// watch polls the hosts. stop returns the number of domains seen that are not in before.
func (f *fixture) watch(before map[string]bool) (stop func() (others int)) {
	ctx, cancel := context.WithCancel(f.T.Context())
	others := map[string]bool{}
	var done sync.WaitGroup
	done.Go(func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for ctx.Err() == nil {
			for id := range f.uuids() {
				others[id] = !before[id]
			}
			select {
			case <-ticker.C:
			case <-ctx.Done():
			}
		}
	})
	return func() (n int) {
		cancel()
		done.Wait()
		for _, other := range others {
			if other {
				n++
			}
		}
		return n
	}
}

// uuids returns the UUIDs of all domains, running or not.
func (f *fixture) uuids() map[string]bool {
	all := map[string]bool{}
	for _, h := range f.Hosts {
		out, err := h.Virsh(context.WithoutCancel(f.T.Context()), "list", "--all", "--uuid")
		if err != nil {
			f.T.Errorf("listing domains on %s: %v", h.Name, err)
		}
		for _, id := range strings.Fields(out) {
			all[id] = true
		}
	}
	return all
}

// leftovers returns everything on the hosts except the base images.
func (f *fixture) leftovers() (domains, volumes []string) {
	for _, h := range f.Hosts {
		found, err := h.Domains(f.T.Context())
		require.NoError(f.T, err)
		domains = append(domains, found...)
		found, err = h.Volumes(f.T.Context())
		require.NoError(f.T, err)
		for _, v := range found {
			if !slices.Contains(f.imageVolumes(), v) {
				volumes = append(volumes, v)
			}
		}
	}
	return domains, volumes
}

func (f *fixture) report(line string) {
	f.T.Log(line)
	if file := os.Getenv(reportEnv); file != "" {
		require.NoError(f.T, os.WriteFile(file, []byte(line+"\n"), 0o600))
	}
}
