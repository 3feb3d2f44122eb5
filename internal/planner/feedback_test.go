package planner

import (
	"context"
	"log/slog"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/testsuite"

	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
	"github.com/egressfleet/egressfleet/workflows/feedback"
)

// reportAll has the real feedback workflow decide on a report about every member. Its own floor and
// budget are out of the way, as on a provider with many other proxies.
func (s *simulator) reportAll(kind v1.ReportKind) {
	batch := feedbackmsg.Batch{Policy: feedbackmsg.Policy{Hold: 1, Replace: 1, Budget: 60, HoldFor: 5 * time.Minute}}
	for _, name := range s.names() {
		p := s.proxies[name]
		batch.Reports = append(batch.Reports, feedbackmsg.Report{
			Provider: p.Spec.Provider, Namespace: "default", Name: name, UID: p.Metadata.UID,
			Domain: "shop.example", Kind: kind, At: s.now,
		})
	}
	env := workflowenv.New(func(suite *testsuite.WorkflowTestSuite) {
		suite.SetLogger(log.NewStructuredLogger(slog.New(slog.DiscardHandler)))
	})
	env.SetStartTime(s.now)
	env.SetStartWorkflowOptions(client.StartWorkflowOptions{ID: feedback.WorkflowID("test")})
	env.RegisterActivity(&feedbackact.Activities{Fleet: feedbackFleet{s}})
	env.RegisterDelayedCallback(func() { env.SignalWorkflow(feedback.SignalReports, batch) }, time.Second)
	env.RegisterDelayedCallback(env.CancelWorkflow, 5*time.Minute)
	before := s.ready()
	env.ExecuteWorkflow(feedback.Run, feedback.Input{})
	require.True(s.t, temporal.IsCanceledError(env.GetWorkflowError()))

	_, unavailable := s.spec.Rollout.Limits(s.spec.Size())
	require.GreaterOrEqual(s.t, s.ready(), min(before, max(1, s.spec.Size()-unavailable)), "rule 4: feedback holds")
}

type feedbackFleet struct{ *simulator }

func (f feedbackFleet) Proxies(_ context.Context, provider string) (all []v1.Proxy, _ error) {
	for _, name := range f.names() {
		if p := f.proxies[name]; p.Spec.Provider == provider && (p.listed || !p.usable()) {
			all = append(all, p.Proxy)
		}
	}
	return all, nil
}

func (f feedbackFleet) FindPool(_ context.Context, namespace, name string) (v1.Pool, error) {
	return v1.Pool{Metadata: v1.Metadata{Namespace: namespace, Name: name}, Spec: f.spec, Status: f.plan.Status}, nil
}

func (f feedbackFleet) Hold(_ context.Context, a feedbackact.ReportedInstance, h v1.Hold, _ string) (bool, error) {
	p := f.proxies[a.Name]
	p.Status.Held, p.heldUntil = true, f.now.Add(h.For.Or(0))
	return true, nil
}

func (f feedbackFleet) Replace(_ context.Context, a feedbackact.ReportedInstance, _, _ string) (bool, error) {
	f.proxies[a.Name].retire()
	return true, nil
}
