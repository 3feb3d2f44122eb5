package realserver

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	apiclient "github.com/egressfleet/egressfleet/api/client"
	"github.com/egressfleet/egressfleet/api/fleet"
	apiserver "github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// followFixture has a client that watches an encrypted namespace.
type followFixture struct {
	*fixture

	follower *fleet.Client
	mu       sync.Mutex
	queries  []string // Visibility queries sent by follower
}

// visibilityLag is the most that the test server's Visibility may lag.
const visibilityLag = 5 * time.Second

func newFollowFixture(t *testing.T) *followFixture {
	t.Helper()
	f := &followFixture{fixture: newEncryptedFixture(t, newKeyDir(t, "one"))}
	f.follower = f.newFollower(f.namespace, f.keys, fleet.WithLag(visibilityLag))
	return f
}

// newFollower returns a client that records its queries.
func (f *followFixture) newFollower(namespace string, keys *codec.Ring, opts ...fleet.Option) *fleet.Client {
	c := dialWithHook(f.t, namespace, keys, func(_ string, req any, call func() error) error {
		if r, ok := req.(interface{ GetQuery() string }); ok {
			f.mu.Lock()
			f.queries = append(f.queries, r.GetQuery())
			f.mu.Unlock()
		}
		return call()
	})
	return fleet.New(c, "test", append(opts, fleet.WithDataConverter(keys.DataConverter()))...)
}

// takeQueryCounts returns the number of all and of incremental queries since the last call.
func (f *followFixture) takeQueryCounts() (all, changes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, query := range f.queries {
		if strings.Contains(query, "ProxyChanged >") {
			changes++
		}
	}
	all, f.queries = len(f.queries), nil
	return all, changes
}

// awaitView polls until want accepts the view. The proxies in always must be in every view.
func (f *followFixture) awaitView(want func(view map[string]v1.Proxy) bool, always ...string) {
	f.t.Helper()
	require.Eventually(f.t, func() bool {
		snapshot, err := retry(f.t.Context(), func() (fleetview.Listing, error) { return f.follower.Follow(f.t.Context()) })
		require.NoError(f.t, err)
		view := map[string]v1.Proxy{}
		for _, p := range snapshot.Proxies {
			view[p.Metadata.Name] = *p
		}
		for _, name := range always {
			require.Contains(f.t, view, name)
		}
		return want(view)
	}, waitFor, tick)
}

func (f *followFixture) create(name string) {
	f.t.Helper()
	p := v1.Proxy{Metadata: v1.Metadata{Namespace: "default", Name: name}, Spec: spec}
	_, _, err := f.Apply(f.t.Context(), p, fleet.Request{ID: rand.Text()})
	require.NoError(f.t, err)
	f.awaitView(func(view map[string]v1.Proxy) bool { return view[name].Status.Phase == v1.PhaseRunning })
}

func (f *followFixture) remove(name string) {
	f.t.Helper()
	_, err := f.Delete(f.t.Context(), "default", name, "", fleet.Request{})
	require.NoError(f.t, err)
	require.NoError(f.t, f.WaitGone(f.t.Context(), "default", name))
}

func TestFollow_SeesEveryChange(t *testing.T) {
	f := newFollowFixture(t)
	f.startWorker()
	for _, name := range []string{"a", "b", "c", f.name} {
		f.create(name)
	}
	f.takeQueryCounts()
	_, err := f.Hold(t.Context(), "default", "a", v1.Hold{Reason: "why"}, fleet.Request{})
	require.NoError(t, err)
	f.awaitView(func(view map[string]v1.Proxy) bool { return view["a"].Status.Held }, "a", "b", "c", f.name)

	f.remove("b")
	f.awaitView(func(view map[string]v1.Proxy) bool { return len(view) == 3 }, "a", "c", f.name)

	previous, err := f.Get(t.Context(), "default", "c")
	require.NoError(t, err)
	f.remove("c")
	f.create("c")
	f.awaitView(func(view map[string]v1.Proxy) bool {
		return view["c"].Metadata.UID != previous.Metadata.UID && view["c"].Metadata.UID != ""
	}, "a", "c", f.name)

	// The proxy stays visible across continue-as-new.
	first := f.runID()
	f.signal(proxy.SignalHint, proxy.Hint{Renew: true})
	f.awaitView(func(map[string]v1.Proxy) bool { return f.runID() != first }, "a", "c", f.name)
	f.signal(proxy.SignalHealth, proxy.HealthReport{Healthy: true, Reason: v1.ReasonHealthy})
	f.awaitView(func(view map[string]v1.Proxy) bool { return view[f.name].Status.Healthy != nil }, "a", "c", f.name)

	require.NoError(t, f.temporal.TerminateWorkflow(t.Context(), proxy.WorkflowID("default", "a"), "", "by hand"))
	f.awaitView(func(view map[string]v1.Proxy) bool { return len(view) == 2 }, "c", f.name)

	_, changes := f.takeQueryCounts()
	require.Positive(t, changes, "expected incremental queries")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		listed, err := f.List(t.Context(), "")
		require.NoError(c, err)
		snapshot, err := f.follower.Follow(t.Context())
		require.NoError(c, err)
		require.Equal(c, fleetview.NewListing(listed, 0).Proxies, snapshot.Proxies)
	}, waitFor, tick)
	f.remove(f.name)
	f.remove("c")
}

// undatedWorkflow updates the memo but not ProxyChanged, which its namespace lacks. The signal "change" sets its IP.
func undatedWorkflow(ctx workflow.Context, p v1.Proxy) error {
	if err := workflow.UpsertMemo(ctx, map[string]any{proxy.MemoProxy: p}); err != nil {
		return err
	}
	for {
		workflow.GetSignalChannel(ctx, "change").Receive(ctx, &p.Status.IP)
		if err := workflow.UpsertMemo(ctx, map[string]any{proxy.MemoProxy: p}); err != nil {
			return err
		}
	}
}

// startUndatedProxy runs undatedWorkflow and returns a function that signals it.
func (f *followFixture) startUndatedProxy(c client.Client) (change func(ip string)) {
	f.t.Helper()
	w := worker.New(c, f.queue, worker.Options{DeadlockDetectionTimeout: waitFor})
	w.RegisterWorkflowWithOptions(undatedWorkflow, workflow.RegisterOptions{Name: proxy.WorkflowType})
	require.NoError(f.t, w.Start())
	f.t.Cleanup(w.Stop)
	p := v1.Proxy{Metadata: v1.Metadata{Namespace: "default", Name: "old", UID: "uid"}}
	p.Status.Phase = v1.PhaseRunning
	id := proxy.WorkflowID("default", "old")
	_, err := c.ExecuteWorkflow(f.t.Context(), client.StartWorkflowOptions{
		ID: id, TaskQueue: f.queue,
	}, proxy.WorkflowType, p)
	require.NoError(f.t, err)
	return func(ip string) { require.NoError(f.t, c.SignalWorkflow(f.t.Context(), id, "", "change", ip)) }
}

// checkFullScans changes an undated proxy until the follower has switched to full scans, and checks that
// it sees each change before and after the switch.
//
// The switch has no fixed time. It follows the first verification that finds the run older than the lag,
// and on a busy machine a verification takes several updates, each with an incremental query.
func (f *followFixture) checkFullScans(change func(ip string)) {
	f.t.Helper()
	f.awaitView(func(view map[string]v1.Proxy) bool { return view["old"].Metadata.UID == "uid" })
	followChange := func() (incrementalQueries int) {
		f.takeQueryCounts()
		ip := "10.0.0." + rand.Text()
		change(ip)
		f.awaitView(func(view map[string]v1.Proxy) bool { return view["old"].Status.IP == ip }, "old")
		_, incrementalQueries = f.takeQueryCounts()
		return incrementalQueries
	}
	deadline := time.Now().Add(2 * waitFor)
	for followChange() > 0 {
		require.True(f.t, time.Now().Before(deadline), "expected a switch to full scans")
	}
	for range 3 {
		require.Zero(f.t, followChange(), "expected only full scans")
	}
}

func TestFollow_ScansWithoutSearchAttribute(t *testing.T) {
	f := newFollowFixture(t)
	namespace := f.newNamespace()
	plain, err := codec.Open(codec.Options{})
	require.NoError(t, err)
	f.follower = f.newFollower(namespace, plain, fleet.WithLag(visibilityLag))
	require.Eventually(t, func() bool {
		_, err := f.follower.Follow(t.Context()) // a new namespace takes time to propagate
		return err == nil
	}, waitFor, tick)
	c, err := client.NewClientFromExisting(f.temporal, client.Options{Namespace: namespace, Logger: devserver.Quiet()})
	require.NoError(t, err)
	f.checkFullScans(f.startUndatedProxy(c))
}

func TestDiscovery_DropsDeletedProxy(t *testing.T) {
	f := newFollowFixture(t)
	f.startWorker()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- apiserver.New(f.follower, apiserver.Options{}).Run(ctx, listener) }()
	t.Cleanup(func() { cancel(); require.NoError(t, <-done) })
	c, err := apiclient.NewClientWithResponses("http://" + listener.Addr().String())
	require.NoError(t, err)
	awaitDiscovery := func(want ...string) {
		t.Helper()
		require.Eventually(t, func() bool {
			resp, err := c.GetDiscoveryWithResponse(t.Context(), nil)
			require.NoError(t, err)
			if resp.JSON200 == nil { // not loaded yet
				return false
			}
			var list v1.Discovery
			require.NoError(t, json.Unmarshal(resp.Body, &list))
			names := []string{}
			for _, e := range list.Proxies {
				names = append(names, e.Name)
			}
			return strings.Join(names, " ") == strings.Join(want, " ")
		}, waitFor, tick)
	}
	awaitDiscovery()
	for _, name := range []string{"a", "b"} {
		_, _, err := f.Apply(t.Context(), v1.Proxy{
			Metadata: v1.Metadata{Namespace: "default", Name: name}, Spec: spec,
		}, fleet.Request{ID: "make"})
		require.NoError(t, err)
	}
	awaitDiscovery("a", "b")
	f.takeQueryCounts()
	f.remove("a")
	awaitDiscovery("b")
	_, changes := f.takeQueryCounts()
	require.Positive(t, changes, "expected incremental queries")
	f.remove("b")
	awaitDiscovery()
}
