package realserver

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/workflow"

	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	"github.com/egressfleet/egressfleet/activities/members"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	apiserver "github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	apifeedback "github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/testsuite/harness/ownhttp"
	"github.com/egressfleet/egressfleet/workflows/feedback"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// replaceAfter is the number of domains whose bans replace a proxy.
const replaceAfter = 2

// feedbackFixture runs several proxies under their own installation and provider name.
type feedbackFixture struct {
	*fixture
	fleet *fleet.Client
	names []string
}

func newFeedbackFixture(t *testing.T, proxies int, failingActivities ...string) *feedbackFixture {
	t.Helper()
	fx := newFixture(t, fastTiming())
	for _, name := range failingActivities {
		fx.failActivity(name)
	}
	fx.hasProvider = func(provider string) bool { return provider == fx.name }
	f := &feedbackFixture{fixture: fx, fleet: fleet.New(fx.temporal, fx.name, fleet.WithTaskQueue(fx.queue))}
	fx.activities = []any{
		&feedbackact.Activities{Fleet: fleetadapter.Feedback{Client: f.fleet}},
		&members.Activities{Instances: fx.instances(), Fleet: fleet.MembersOf(f.fleet)},
	}
	fx.startWorker()
	for i := range proxies {
		p := fx.proxyWith(v1.ProxySpec{Provider: fx.name, Port: 3128 + i})
		p.Metadata.Name = fmt.Sprintf("%s-%d", fx.name, i)
		_, _, err := f.Apply(t.Context(), p, fleet.Request{ID: "apply"})
		require.NoError(t, err)
		f.names = append(f.names, p.Metadata.Name)
	}
	require.Eventually(t, func() bool { return f.usable() == proxies }, waitFor, tick)
	return f
}

// usable counts the proxies in service, bypassing Visibility.
func (f *feedbackFixture) usable() (n int) {
	for _, name := range f.names {
		p, err := f.fleet.Get(f.t.Context(), "default", name)
		if _, ok := v1.EndpointOf(p); ok && err == nil {
			n++
		}
	}
	return n
}

// startAPI starts an API server and waits until it lists every usable proxy.
func (f *feedbackFixture) startAPI() (address string, stop func()) {
	f.t.Helper()
	policy := apifeedback.DefaultPolicy()
	policy.Replace = replaceAfter
	s := apiserver.New(f.fleet, apiserver.Options{Feedback: policy})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(f.t, err)
	ctx, cancel := context.WithCancel(f.t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, listener) }()
	address = "http://" + listener.Addr().String()
	require.Eventually(f.t, func() bool { return len(f.discover(address, "")) == f.usable() }, waitFor, tick)
	return address, func() {
		cancel()
		require.NoError(f.t, <-done)
	}
}

// discover returns the names of the proxies that discovery offers for a domain.
func (f *feedbackFixture) discover(address, domain string) (names []string) {
	resp, err := ownhttp.Client.Get(address + "/v1/discovery?provider=" + f.name + "&for=" + domain)
	require.NoError(f.t, err)
	defer func() { _ = resp.Body.Close() }()
	var list v1.Discovery
	if resp.StatusCode == http.StatusOK {
		require.NoError(f.t, json.NewDecoder(resp.Body).Decode(&list))
	}
	for _, e := range list.Proxies {
		names = append(names, e.Name)
	}
	return names
}

func (f *feedbackFixture) report(address, name, domain string) (r v1.Reported) {
	f.t.Helper()
	body := fmt.Sprintf(`{"proxy": "default/%s", "domain": %q, "kind": "banned"}`, name, domain)
	req, err := http.NewRequestWithContext(f.t.Context(), http.MethodPost,
		address+"/v1/discovery/report?provider="+f.name, strings.NewReader(body))
	require.NoError(f.t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := apiClient.Do(req)
	require.NoError(f.t, err)
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	require.NoError(f.t, err)
	require.Equal(f.t, http.StatusOK, resp.StatusCode, string(text))
	require.NoError(f.t, json.Unmarshal(text, &r))
	return r
}

// decisions returns the inputs of the completed ActOnFeedback activities.
func (f *feedbackFixture) decisions() (all []feedbackact.Decision) {
	inputs := map[int64]feedbackact.ActInput{}
	for _, ev := range fetchHistory(f.t, f.temporal, workflow.Execution{ID: feedback.WorkflowID(f.name)}).Events {
		if a := ev.GetActivityTaskScheduledEventAttributes(); a.GetActivityType().GetName() == "ActOnFeedback" {
			var in feedbackact.ActInput
			require.NoError(f.t, converter.GetDefaultDataConverter().FromPayloads(a.Input, &in))
			inputs[ev.EventId] = in
		}
		if a := ev.GetActivityTaskCompletedEventAttributes(); a != nil {
			all = append(all, inputs[a.ScheduledEventId].Decisions...)
		}
	}
	return all
}

func TestFeedback_MassReportsStopAtFloor(t *testing.T) {
	f := newFeedbackFixture(t, 5)
	address, stop := f.startAPI()
	for _, name := range f.names {
		// With more reports, the count in the reason would depend on when the API sends a batch.
		for i := range replaceAfter {
			r := f.report(address, name, fmt.Sprintf("site-%d.example", i))
			require.True(t, r.Counted)
			if r.Proxy != nil {
				require.NotEqual(t, name, r.Proxy.Name)
			}
		}
	}
	require.Empty(t, f.discover(address, "www.site-0.example"), "all are banned there")
	// A replacement may have begun, which discovery sees a moment later.
	require.Eventually(t, func() bool { return len(f.discover(address, "other.example")) == f.usable() }, waitFor, tick)
	stop() // flushes pending reports
	require.Eventually(t, func() bool { return len(f.decisions()) > 0 }, waitFor, tick)
	require.GreaterOrEqual(t, f.usable(), 4, "80 percent of five")
	done := f.replaced()
	require.Len(t, done, 1)
	for _, v := range f.decisions() {
		require.Equal(t, v.Name != done[0], v.Refused == feedbackact.RefusedFloor, v)
	}

	restarted, stop := f.startAPI()
	defer stop()
	// The replacement may still be in progress.
	require.Eventually(t, func() bool { return len(f.discover(restarted, "other.example")) == 5 }, waitFor, tick)
	// The new instance may or may not have the banned address.
	require.Subset(t, done, f.discover(restarted, "site-1.example"), "bans survive an API restart")
	for _, name := range f.names {
		_, err := f.Delete(t.Context(), "default", name, "test", fleet.Request{})
		require.NoError(t, err)
		require.NoError(t, f.fleet.WaitGone(t.Context(), "default", name))
	}
	require.NoError(t, f.temporal.CancelWorkflow(t.Context(), feedback.WorkflowID(f.name), ""))
	require.Error(t, f.temporal.GetWorkflow(t.Context(), feedback.WorkflowID(f.name), "").Get(t.Context(), nil))
	f.replay(feedback.WorkflowID(f.name))
}

func TestFeedback_SkipsOtherInstancesAndHolds(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	adapter, p := fleetadapter.Feedback{Client: fx.Client}, fx.get()
	current := feedbackact.ReportedInstance{
		Provider: "fake", Namespace: "default", Name: fx.name, UID: p.Metadata.UID, CreatedAt: p.Status.InstanceCreatedAt,
	}
	slow := v1.Hold{Reason: "feedback: slow", For: "1h"}
	before := current
	before.CreatedAt = before.CreatedAt.Add(-1)
	accepted, err := adapter.Hold(t.Context(), before, slow, "one")
	require.NoError(t, err)
	require.False(t, accepted, "another instance")
	require.False(t, fx.get().Status.Held)
	fx.update(proxy.UpdateHold, proxy.HoldInput{Reason: "Billing"})
	accepted, err = adapter.Hold(t.Context(), current, slow, "two")
	require.NoError(t, err)
	require.False(t, accepted, "already held")
	held, _ := fx.get().Status.Condition(v1.ConditionHeld)
	require.Equal(t, "Billing", held.Reason)
	require.Empty(t, held.Message, "the existing hold gets no expiry")
	fx.update(proxy.UpdateResume, proxy.ReasonInput{})
	accepted, err = adapter.Hold(t.Context(), current, slow, "three")
	require.NoError(t, err)
	require.True(t, accepted)
	held, _ = fx.get().Status.Condition(v1.ConditionHeld)
	require.Contains(t, held.Message, "feedback: slow; until ")
	accepted, err = adapter.Replace(t.Context(), before, "feedback", "four")
	require.NoError(t, err)
	require.False(t, accepted)
	fx.deleteAndVerify()
	accepted, err = adapter.Hold(t.Context(), current, slow, "five")
	require.NoError(t, err)
	require.False(t, accepted, "it is gone")
}

// replaced returns the proxies whose timeline shows a replacement for feedback.
func (f *feedbackFixture) replaced() (names []string) {
	for _, name := range f.names {
		events, err := f.Timeline(f.t.Context(), "default", name)
		require.NoError(f.t, err)
		for _, e := range events {
			if e.Reason == "ReplaceRequested" {
				require.Contains(f.t, e.Detail, fmt.Sprintf("feedback: banned or asked for a captcha by %d domains", replaceAfter))
				names = append(names, name)
			}
		}
	}
	return names
}
