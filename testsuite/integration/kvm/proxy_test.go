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

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/kvmlab"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

// reportEnv names the file that receives the summary line.
const reportEnv = "KVM_REPORT"

// cloudConfig starts tinyproxy and allows the worker to connect.
const cloudConfig = `#cloud-config
write_files:
- path: /etc/tinyproxy/tinyproxy.conf
  content: |
    User tinyproxy
    Group tinyproxy
    Port 8888
    Timeout 60
    MaxClients 20
    Allow ` + kvmlab.LinkRange + `
    ConnectPort 443
runcmd:
- [systemctl, start, tinyproxy]
`

func TestProxy_ServesAndSurvivesHostPartition(t *testing.T) {
	w := newWorld(t)
	start := time.Now()
	status, body := w.call(http.MethodPut, pathOf(proxyName), map[string]any{"spec": v1.ProxySpec{
		Provider: providerName, Port: 8888, CloudInit: v1.CloudInit{Inline: cloudConfig},
		Placement: v1.Placement{Region: "lab", MachineType: debian, Image: debian},
	}})
	require.Equal(t, http.StatusCreated, status, string(body))
	p := w.waitHealthy()
	putToHealthy := time.Since(start)
	w.checkTrace()
	endpoint := fmt.Sprintf("http://%s:8888", p.Status.IP)
	w.waitDiscovered(endpoint)
	require.Equal(t, p.Status.IP, p.Status.EgressIP, "the target sees the guest itself")
	require.Contains(t, w.fetch(endpoint), p.Status.IP)

	replaced := w.partition(p, endpoint)
	status, body = w.call(http.MethodDelete, pathOf(proxyName), nil)
	require.Equal(t, http.StatusAccepted, status, string(body))
	require.Eventually(t, func() bool {
		status, _ := w.call(http.MethodGet, pathOf(proxyName), nil)
		return status == http.StatusNotFound
	}, soon, tick, "%s", w.log)
	domains, volumes := w.leftovers()
	w.report(fmt.Sprintf("kvm: put_to_healthy=%.0fs replaced_during_partition=%d left_domains=%d left_volumes=%d",
		putToHealthy.Seconds(), replaced, len(domains), len(volumes)))
	require.Zero(t, replaced)
	require.Empty(t, domains)
	require.Empty(t, volumes)
}

// checkTrace checks that the trace reaches libvirt and contains no cloud-init.
func (w *world) checkTrace() {
	w.t.Helper()
	require.Eventually(w.t, func() bool {
		return w.jaeger.RequestTrace(http.MethodPut, proxyName).HasCreate("kvm.DomainCreate")
	}, soon, tick,
		"no span chain from the request to libvirt:\n%s", w.jaeger.RequestTrace(http.MethodPut, proxyName).Tree())
	_, raw := w.jaeger.Traces(nil)
	require.NotContains(w.t, raw, "tinyproxy.conf", "cloud-init leaked into a span")
}

// partition disconnects p's host, runs every sweep, reconnects it and waits until p serves
// again. It returns the number of domains created in the meantime.
func (w *world) partition(p v1.Proxy, endpoint string) (replaced int) {
	h, _ := w.locate(w.t, p.Status.ProviderID)
	before := w.uuids()
	require.Len(w.t, before, 1)
	stop := w.watch(before)

	require.NoError(w.t, h.Disconnect())
	w.probe()
	require.Eventually(w.t, func() bool { return len(w.endpoints()) == 0 }, soon, tick, "%s", w.log)
	var drifted drift.Result
	require.NoError(w.t, w.fleet.RunSweep(w.t.Context(), fleet.DriftSweep(), drift.Input{}, &drifted))
	var collected gc.Result
	require.NoError(w.t, w.fleet.RunSweep(w.t.Context(), fleet.OrphanGC(), gc.Input{}, &collected))
	require.NotEmpty(w.t, drifted.Sweeps)
	require.NotEmpty(w.t, collected.Sweeps)

	require.NoError(w.t, h.Reconnect())
	recovered := w.waitHealthy()
	w.waitDiscovered(endpoint)
	require.Contains(w.t, w.fetch(endpoint), p.Status.IP)
	require.Equal(w.t, p.Status.ProviderID, recovered.Status.ProviderID)
	require.Equal(w.t, p.Status.InstanceCreatedAt, recovered.Status.InstanceCreatedAt)
	return stop()
}

// watch polls the hosts. stop returns the number of domains seen that are not in before.
func (w *world) watch(before map[string]bool) (stop func() (others int)) {
	ctx, cancel := context.WithCancel(w.t.Context())
	others := map[string]bool{}
	var done sync.WaitGroup
	done.Go(func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for ctx.Err() == nil {
			for id := range w.uuids() {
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
func (w *world) uuids() map[string]bool {
	all := map[string]bool{}
	for _, h := range w.Hosts {
		out, err := h.Virsh(context.WithoutCancel(w.t.Context()), "list", "--all", "--uuid")
		if err != nil {
			w.t.Errorf("listing domains on %s: %v", h.Name, err)
		}
		for _, id := range strings.Fields(out) {
			all[id] = true
		}
	}
	return all
}

// leftovers returns everything on the hosts except the base images.
func (w *world) leftovers() (domains, volumes []string) {
	for _, h := range w.Hosts {
		found, err := h.Domains(w.t.Context())
		require.NoError(w.t, err)
		domains = append(domains, found...)
		found, err = h.Volumes(w.t.Context())
		require.NoError(w.t, err)
		for _, v := range found {
			if !slices.Contains(w.imageVolumes(), v) {
				volumes = append(volumes, v)
			}
		}
	}
	return domains, volumes
}

func (w *world) report(line string) {
	w.t.Log(line)
	if file := os.Getenv(reportEnv); file != "" {
		require.NoError(w.t, os.WriteFile(file, []byte(line+"\n"), 0o600))
	}
}
