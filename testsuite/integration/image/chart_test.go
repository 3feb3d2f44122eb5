//go:build integration && linux

package image

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const (
	poolPath     = "/v1/namespaces/default/pools/crawl"
	poolReplicas = 3
	// releasePods is the chart's default of two workers and two gateways.
	releasePods = 4
)

func TestChart_UpgradeLosesNoRequest(t *testing.T) {
	s := newSite(t)
	r := newRelease(t)
	for _, version := range []string{oldVersion, newVersion} {
		require.NoError(t, r.node.Import(t.Context(), imageOf(t, version)))
	}
	r.deploy(oldVersion)
	api := fleettest.NewAPI(t, "http://"+r.service("api"))
	api.Token = adminToken
	createPool(api)
	exits := r.proxyAddresses()
	require.Len(t, exits, poolReplicas)

	gateway := &url.URL{Scheme: "http", User: url.UserPassword("pool-crawl", crawlerToken), Host: r.service("gateway")}
	c := startCrawl(t, gateway, api.URL)
	c.waitForProgress()
	r.requireRunning(oldVersion)

	deletions := r.watchPods()
	r.deploy(newVersion)
	r.requireCleanExits(deletions)
	c.waitForProgress()
	r.requireRunning(newVersion)

	c.requireNoLoss(s)
	seen := testsite.CountBy(s.Visits(), testsite.Visit.Exit)
	require.Equal(t, exits, slices.Sorted(maps.Keys(seen)), "the site must see the Pool's Pods")
	require.Equal(t, exits, r.proxyAddresses(), "an upgrade must not replace the proxies")
	requireNoProblems(api)

	api.Expect(http.StatusAccepted, http.MethodDelete, poolPath, nil)
	require.Eventually(t, func() bool { return len(r.pods(proxyNamespace)) == 0 }, timeout, tick,
		"the new workers must delete the Pool's Pods")
}

func createPool(api fleettest.API) {
	api.T.Helper()
	require.Eventually(api.T, api.Ready, timeout, tick, "the API's Service does not answer")
	spec := v1.ProxySpec{Provider: "kubernetes", Port: 3128, DrainTimeout: "1s"}
	pool := v1.Pool{Spec: v1.PoolSpec{Replicas: new(poolReplicas), Template: v1.PoolTemplate{Spec: spec}}}
	api.Expect(http.StatusCreated, http.MethodPut, poolPath, pool)
	require.EventuallyWithT(api.T, func(t *assert.CollectT) {
		api.GetJSON(poolPath, &pool)
		assert.Equal(t, poolReplicas, pool.Status.ReadyReplicas, "%+v", pool.Status)
	}, timeout, time.Second)
}

// requireNoProblems waits until the API reports no problem. It asks every gateway, by the headless Service's name.
func requireNoProblems(api fleettest.API) {
	api.T.Helper()
	require.EventuallyWithT(api.T, func(t *assert.CollectT) {
		var status struct{ Gateways, Problems []json.RawMessage }
		assert.True(t, api.GetJSON("/v1/status", &status))
		assert.Empty(t, status.Problems, "%s", status.Problems)
		assert.Len(t, status.Gateways, 2, "%s", status.Gateways)
	}, timeout, time.Second)
}

func (r *release) proxyAddresses() (addresses []string) {
	r.t.Helper()
	for _, pod := range r.pods(proxyNamespace) {
		addresses = append(addresses, pod.Status.PodIP)
	}
	slices.Sort(addresses)
	return addresses
}

// requireRunning checks that every Pod of the release runs the version, confined and without a restart.
func (r *release) requireRunning(version string) {
	r.t.Helper()
	defaultLimits := map[string]int64{"worker": 128 * mebibyte, "gateway": 512 * mebibyte}
	pods := r.pods(releaseNamespace)
	require.Len(r.t, pods, releasePods)
	for _, pod := range pods {
		container := pod.Status.ContainerStatuses[0]
		require.Zero(r.t, container.RestartCount, "%s: %v", pod.Name, container.LastTerminationState.Terminated)
		proc, err := r.node.ContainerDir(r.t.Context(), container.ContainerID)
		require.NoError(r.t, err)
		requireConfined(r.t, pod.Name, proc, defaultLimits[pod.Labels["app.kubernetes.io/component"]])
		require.Equal(r.t, version+"\n", run(r.t, filepath.Join(proc, "exe"), "version"), pod.Name)
	}
}

func (r *release) watchPods() <-chan watch.Event {
	r.t.Helper()
	pods := r.cluster.Admin.CoreV1().Pods(releaseNamespace)
	watcher, err := pods.Watch(r.t.Context(), metav1.ListOptions{ResourceVersion: "0"})
	require.NoError(r.t, err)
	r.t.Cleanup(watcher.Stop)
	return watcher.ResultChan()
}

// requireCleanExits waits until the old Pods are gone. Each must have exited by itself, so it was neither
// killed for its memory nor at the end of its grace period.
func (r *release) requireCleanExits(events <-chan watch.Event) {
	r.t.Helper()
	deadline := time.After(timeout)
	for gone := 0; gone < releasePods; {
		select {
		case <-deadline:
			require.FailNow(r.t, "the old Pods are still there")
		case event := <-events:
			pod, ok := event.Object.(*corev1.Pod)
			require.True(r.t, ok, "the watch ended: %v", event)
			if event.Type != watch.Deleted {
				continue
			}
			gone++
			container := pod.Status.ContainerStatuses[0]
			require.Zero(r.t, container.RestartCount, pod.Name)
			require.Equal(r.t, corev1.PodSucceeded, pod.Status.Phase, "%s: %v", pod.Name, container.State.Terminated)
		}
	}
}
