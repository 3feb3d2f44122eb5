//go:build tools && linux

package namespaces

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/worker"

	healthact "github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/instance"
	openproxyact "github.com/egressfleet/egressfleet/activities/openproxy"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/inprocess"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/openproxy"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// fixedIPProvider reports proxyIP as the address of every instance.
type fixedIPProvider struct{ *fake.Provider }

func (p fixedIPProvider) Get(ctx context.Context, id string) (*providers.Instance, error) {
	inst, err := p.Provider.Get(ctx, id)
	if err == nil {
		inst.IP = proxyIP
	}
	return inst, err
}

// probeFleet adapts the fleet client for the probe activities, and never replaces a proxy.
type probeFleet struct{ fleetadapter.Health }

func (f probeFleet) Report(ctx context.Context, p v1.Proxy, r healthact.Report) error {
	return f.Client.Report(ctx, p, proxy.HealthReport{
		Healthy: r.Healthy, Undecided: r.Undecided, Reason: r.Reason, Message: r.Message, EgressIP: r.EgressIP,
		IP: p.Status.IP,
	})
}

func (f probeFleet) ReportOpenProxy(ctx context.Context, p v1.Proxy, result probe.Openness) error {
	return f.Client.ReportOpenProxy(ctx, p, proxy.OpenProxyReport{
		Status: result.Status, Reason: result.Reason, Message: result.Text, IP: p.Status.IP,
	})
}

func (f probeFleet) Replace(context.Context, healthact.Failing, string, string) (bool, error) {
	return false, nil
}

// testFleet has a worker that probes from the client's namespace and another that probes from
// the outsider's.
type testFleet struct {
	*fleet.Client
	t *testing.T
}

func (nw *network) startFleet(target probe.Target) *testFleet {
	nw.t.Helper()
	env := fleettest.New(nw.t)
	env.StartTemporal()
	c := env.DialTemporal()
	f := &testFleet{Client: fleet.New(c, "test"), t: nw.t}
	adapter, backend := probeFleet{fleetadapter.Health{Client: f.Client}}, fixedIPProvider{fake.New("fake")}
	targetOf := func(string) probe.Target { return target }

	instances := &instance.Activities{
		Lookup:       inprocess.Lookup(map[string]providers.Provider{"fake": backend}),
		Installation: fake.DefaultInstallation,
	}
	main := inprocess.Worker{Timing: proxy.DefaultTiming(), Instances: instances, Activities: []any{
		&healthact.Activities{Instances: instances, Fleet: adapter, Prober: nw.client.prober(), TargetOf: targetOf},
		&openproxyact.Activities{Fleet: adapter, TargetOf: targetOf, Names: func() []string { return []string{"fake"} }},
	}}
	stop, err := main.Start(nw.t.Context(), c)
	require.NoError(nw.t, err)
	nw.t.Cleanup(stop)

	outside := worker.New(c, openproxy.QueueOf(proxy.TaskQueue), worker.Options{DisableWorkflowWorker: true})
	outside.RegisterActivity(&openproxyact.Outside{
		Fleet: adapter, Prober: nw.outsider.prober(),
		Echo: func(t probe.Target) probe.Target { t.Roots = target.Roots; return t },
	})
	require.NoError(nw.t, outside.Start())
	nw.t.Cleanup(outside.Stop)
	return f
}

// createProxies creates a Proxy for each stock proxy and waits until Visibility lists them.
func (f *testFleet) createProxies() {
	f.t.Helper()
	for name, s := range stock() {
		p := v1.Proxy{
			Metadata: v1.Metadata{Namespace: "default", Name: name}, Spec: v1.ProxySpec{Provider: "fake", Port: s.port},
		}
		_, _, err := f.Apply(f.t.Context(), p, fleet.Request{})
		require.NoError(f.t, err)
	}
	fleettest.Eventually(f.t, func() bool {
		running, err := fleetadapter.Drift{Client: f.Client}.Expected(f.t.Context(), "fake")
		return err == nil && len(running) == len(stock())
	})
}

func (f *testFleet) probe() (r health.Result) {
	f.t.Helper()
	require.NoError(f.t, f.RunSweep(f.t.Context(), schedules.HealthRound(), health.Input{}, &r))
	require.Empty(f.t, r.Faults)
	return r
}

func (f *testFleet) checkOpen() (r openproxy.Result) {
	f.t.Helper()
	require.NoError(f.t, f.RunSweep(f.t.Context(), schedules.OpenProxyCheck(), openproxy.Input{}, &r))
	require.Empty(f.t, r.Faults)
	require.Equal(f.t, len(stock()), r.Probed)
	return r
}

// waitCondition waits until every proxy has the condition, and returns its messages.
func (f *testFleet) waitCondition(kind string, status v1.ConditionStatus, reason string) (messages []string) {
	f.t.Helper()
	for name := range stock() {
		var c v1.Condition
		fleettest.Eventually(f.t, func() bool {
			p, err := f.Get(f.t.Context(), "default", name)
			c, _ = p.Status.Condition(kind)
			return err == nil && c.Status == status && c.Reason == reason
		}, "condition %s of %s: want reason %s", kind, name, reason)
		messages = append(messages, c.Message)
	}
	return messages
}
