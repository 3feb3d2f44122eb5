//go:build tools

package droplets

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
)

const (
	hourlyDropletRequests = 5000 // DigitalOcean's limit per token

	createDroplet = "POST /v2/droplets"
	deleteDroplet = "DELETE /v2/droplets/{id}"
)

const poolManifest = `kind: Pool
metadata: {name: shop}
spec:
  replicas: %d
  spread: [{provider: digitalocean}]
  template:
    spec:
      port: 3128
      drainTimeout: 1s
      cloudInit: {inline: "#cloud-config\nwrite_files: [{path: /etc/squid/squid.conf, content: http_port 3128}]"}
`

// lossIntervals says how many successful requests of a kind there are for each lost response.
var lossIntervals = map[string]int{
	createDroplet: 10, deleteDroplet: 10, "POST /v2/tags": 20, "DELETE /v2/tags/{id}": 40,
}

func TestDroplets_PoolStaysWithinRateLimitsWhileResponsesGetLost(t *testing.T) {
	t.Parallel()
	const replicas = 100
	f := fleettest.New(t)
	cloud := guest.DigitalOcean(t, dofake.Options{
		BootTime: 40 * time.Second, TagDelay: 5 * time.Second, FirewallDelay: 10 * time.Second,
		DeleteTime: 5 * time.Second,
	})
	cloud.SetInstanceLimit(2 * replicas)
	network := newLossyNetwork(t, cloud.Faults.Next)
	cloud.Faults.Intercept(network.ServeHTTP)
	f.Write("providers.yaml", "providers:\n"+cloud.Provider("digitalocean"))
	f.WriteConfig("clouds", "")
	f.StartTemporal()
	f.StartWorker()

	await := func(args ...string) { f.CLI(append(args, "--wait", "--timeout", "20m")...) }
	step := func(name string, do func()) {
		start := time.Now()
		before, _ := cloud.Requests()
		do()
		after, _ := cloud.Requests()
		t.Logf("%s: %d requests in %s", name, after-before, time.Since(start).Round(time.Second))
	}

	pool := f.Write("pool.yaml", fmt.Sprintf(poolManifest, replicas))
	step("create", func() { await("apply", "-f", pool) })
	first := cloud.Running()
	require.Len(t, first, replicas)

	step("rotate", func() { await("rotate", "shop") })
	var rotated v1.Pool
	require.True(t, f.GetJSON(fleettest.ShopPath, &rotated))
	require.Equal(t, replicas, rotated.Status.UpdatedReplicas)
	fresh := slices.DeleteFunc(cloud.Running(), func(a netip.Addr) bool { return slices.Contains(first, a) })
	require.Len(t, fresh, replicas)

	step("delete", func() { await("delete", "pool", "shop") })
	step("clean up", func() { // a listing removes the shared resources, such as the firewall
		isEmpty := func(c *assert.CollectT) { assert.Empty(c, cloud.Resources()) }
		require.EventuallyWithT(t, isEmpty, 3*fleettest.Timeout, fleettest.Tick)
	})

	total, throttled := cloud.Requests()
	require.Zero(t, throttled)
	require.Less(t, total, hourlyDropletRequests)
	require.Zero(t, cloud.PasswordMails())
	network.requireDroplets(2 * replicas)
}

// lossyNetwork loses some responses after the API has acted on the request. It fails the test on
// a request that is throttled, or that repeats the creation or deletion of a Droplet.
type lossyNetwork struct {
	t   *testing.T
	api http.Handler

	mu                    sync.Mutex
	total                 int
	sent, succeeded, lost map[string]int  // by kind of request
	changed               map[string]bool // by kind of request and Droplet
}

func newLossyNetwork(t *testing.T, api http.Handler) *lossyNetwork {
	n := &lossyNetwork{
		t: t, api: api,
		sent: map[string]int{}, succeeded: map[string]int{}, lost: map[string]int{}, changed: map[string]bool{},
	}
	t.Cleanup(func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, kind := range slices.Sorted(maps.Keys(n.sent)) {
			t.Logf("%s: %d requests, %d responses lost", kind, n.sent[kind], n.lost[kind])
		}
	})
	return n
}

func (n *lossyNetwork) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	response := httptest.NewRecorder()
	n.api.ServeHTTP(response, r)
	if lose := n.record(r, body, response.Code); lose {
		panic(http.ErrAbortHandler) // closes the connection
	}
	maps.Copy(w.Header(), response.Header())
	w.WriteHeader(response.Code)
	_, _ = response.Body.WriteTo(w)
}

func (n *lossyNetwork) record(r *http.Request, body []byte, status int) (lose bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	kind := kindOf(r)
	n.sent[kind]++
	if n.total++; n.total%200 == 0 { // about once a minute
		n.t.Logf("%d requests so far, %d Droplets created and %d deleted",
			n.total, n.succeeded[createDroplet], n.succeeded[deleteDroplet])
	}
	assert.NotEqual(n.t, http.StatusTooManyRequests, status, kind)
	if status >= http.StatusMultipleChoices {
		return false
	}
	n.succeeded[kind]++
	switch kind {
	case createDroplet:
		var droplet struct{ Name string }
		assert.NoError(n.t, json.Unmarshal(body, &droplet))
		n.changeOnce("create " + droplet.Name)
	case deleteDroplet:
		n.changeOnce("delete " + r.URL.Path)
	}
	interval, lossy := lossIntervals[kind]
	if !lossy || n.succeeded[kind]%interval != 0 {
		return false
	}
	n.lost[kind]++
	return true
}

func (n *lossyNetwork) changeOnce(change string) {
	assert.False(n.t, n.changed[change], "the API accepted %q twice", change)
	n.changed[change] = true
}

// requireDroplets requires that exactly count Droplets came and went, and that every loss occurred.
func (n *lossyNetwork) requireDroplets(count int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	require.Equal(n.t, count, n.succeeded[createDroplet])
	require.Equal(n.t, count, n.succeeded[deleteDroplet])
	for kind := range lossIntervals {
		require.Positive(n.t, n.lost[kind], kind)
	}
}

// kindOf returns the method and path of a request, without the resource's ID or name.
func kindOf(r *http.Request) string {
	const id = 3 // in /v2/droplets/{id}
	parts := strings.Split(r.URL.Path, "/")
	if len(parts) > id && parts[id-1] != "account" {
		parts[id] = "{id}"
	}
	kind := r.Method + " " + strings.Join(parts, "/")
	if r.URL.Query().Has("name") {
		kind += "?name="
	}
	return kind
}
