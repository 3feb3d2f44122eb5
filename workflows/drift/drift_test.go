package drift_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"

	driftact "github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
	"github.com/egressfleet/egressfleet/workflows/drift"
)

// run executes the workflow with a stubbed SweepDrift.
func run(
	t *testing.T, in drift.Input, stub func(driftact.Input) (driftact.DriftReport, error),
) (r drift.Result) {
	t.Helper()
	env := workflowenv.New()
	env.RegisterActivityWithOptions(func(_ context.Context, in driftact.Input) (driftact.DriftReport, error) {
		return stub(in)
	}, activity.RegisterOptions{Name: "SweepDrift"})
	env.ExecuteWorkflow(drift.Run, in)
	require.NoError(t, env.GetWorkflowError())
	require.NoError(t, env.GetWorkflowResult(&r))
	return r
}

func TestRun_ContinuesAfterProviderError(t *testing.T) {
	t.Parallel()
	r := run(t, drift.Input{Providers: []string{"bad", "good"}, Plan: true},
		func(in driftact.Input) (driftact.DriftReport, error) {
			require.True(t, in.Plan)
			if in.Provider == "bad" {
				return driftact.DriftReport{}, providererr.Encode(
					providers.Wrap(providers.ErrPermanent, providers.OpList, "bad", "", errors.New("403")))
			}
			return driftact.DriftReport{Provider: in.Provider, Running: 7}, nil
		})
	require.Equal(t, providers.ErrPermanent, r.Sweeps[0].Fault.Class)
	require.Equal(t, 7, r.Sweeps[1].Running)
	require.Contains(t, r.Markdown(), "skipped")
}

func TestRun_LimitsResultSize(t *testing.T) {
	t.Parallel()
	const count, each = 10, 130
	var names []string
	for i := range count {
		names = append(names, fmt.Sprintf("p%02d", i))
	}
	r := run(t, drift.Input{Providers: names}, func(in driftact.Input) (report driftact.DriftReport, _ error) {
		report.Provider = in.Provider
		for range each {
			report.Hints = append(report.Hints, driftact.Hint{ID: "x", Reason: strings.Repeat("<", 200)})
		}
		return report, nil
	})
	raw, err := json.Marshal(r)
	require.NoError(t, err)
	require.Less(t, len(raw), 256<<10)
	total := 0
	for _, s := range r.Sweeps {
		total += len(s.Hints) + s.Unlisted
	}
	require.Equal(t, count*each, total)
	require.Less(t, len(r.Markdown()), 64<<10)
}

func TestMarkdown_ShowsDeferredHints(t *testing.T) {
	t.Parallel()
	text := drift.Result{Sweeps: []drift.Sweep{{DriftReport: driftact.DriftReport{
		Hinted: 1, Deferred: 7, Hints: []driftact.Hint{{Deferred: "no slot"}},
	}}}}.Markdown()
	require.Contains(t, text, "| 1 | 7 |")
	require.Contains(t, text, "(deferred: no slot)")
}
