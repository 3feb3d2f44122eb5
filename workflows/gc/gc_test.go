package gc_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/temporal"

	gcact "github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

// run executes the workflow with a stubbed SweepOrphans, and also returns the stub's inputs.
func run(
	t *testing.T, in gc.Input, stub func(gcact.Input) gcact.SweepReport,
) (r gc.Result, swept []gcact.Input) {
	t.Helper()
	env := workflowenv.New()
	env.RegisterActivityWithOptions(func(context.Context) ([]string, error) { return []string{"b", "a"}, nil },
		activity.RegisterOptions{Name: "ProviderNames"})
	inputs := make(chan gcact.Input, 100)
	env.RegisterActivityWithOptions(func(_ context.Context, in gcact.Input) (gcact.SweepReport, error) {
		inputs <- in
		return stub(in), nil
	}, activity.RegisterOptions{Name: "SweepOrphans"})
	env.ExecuteWorkflow(gc.Run, in)
	require.NoError(t, env.GetWorkflowError())
	require.NoError(t, env.GetWorkflowResult(&r))
	close(inputs)
	for in := range inputs {
		swept = append(swept, in)
	}
	return r, swept
}

func TestRun_PassesInputToEachProvider(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		in   gc.Input
		want []gcact.Input
	}{
		"all":              {gc.Input{}, []gcact.Input{{Provider: "a"}, {Provider: "b"}}},
		"one":              {gc.Input{Providers: []string{"x"}}, []gcact.Input{{Provider: "x"}}},
		"one, named twice": {gc.Input{Providers: []string{"x", "x"}}, []gcact.Input{{Provider: "x"}}},
		"everything": {
			gc.Input{Providers: []string{"x"}, Plan: true, Force: true, Unproven: true, Everything: true, MinAge: 1},
			[]gcact.Input{{Provider: "x", Plan: true, Force: true, Unproven: true, Everything: true, MinAge: 1}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, swept := run(t, tc.in, func(in gcact.Input) gcact.SweepReport {
				return gcact.SweepReport{Provider: in.Provider}
			})
			require.ElementsMatch(t, tc.want, swept)
			for i, s := range r.Sweeps {
				require.Equal(t, tc.want[i].Provider, s.Provider, "sorted by name")
			}
		})
	}
}

func TestRun_LimitsResultSize(t *testing.T) {
	t.Parallel()
	const count, each = 10, 130 // each report alone fits the budget
	var names []string
	for i := range count {
		names = append(names, fmt.Sprintf("p%02d", i))
	}
	r, _ := run(t, gc.Input{Providers: names}, func(in gcact.Input) (report gcact.SweepReport) {
		report.Provider = in.Provider
		for range each {
			report.Findings = append(report.Findings, gcact.Finding{ID: "x", Detail: strings.Repeat("<", 200)})
		}
		return report
	})
	raw, err := json.Marshal(r)
	require.NoError(t, err)
	require.Less(t, len(raw), 256<<10)
	total := 0
	for _, s := range r.Sweeps {
		total += len(s.Findings) + s.Unlisted
	}
	require.Equal(t, count*each, total)
	require.NotEmpty(t, r.Sweeps[0].Findings)
	require.Less(t, len(r.Markdown()), 64<<10)
}

func TestRun_FailsAfterARefusedSweepUnlessItIsADryRun(t *testing.T) {
	t.Parallel()
	refused := gcact.SweepReport{Provider: "a", Refused: "too many orphans"}
	planned, _ := run(t, gc.Input{Providers: []string{"a"}, Plan: true}, func(gcact.Input) gcact.SweepReport {
		return refused
	})

	env := workflowenv.New()
	env.RegisterActivityWithOptions(func(context.Context, gcact.Input) (gcact.SweepReport, error) { return refused, nil },
		activity.RegisterOptions{Name: "SweepOrphans"})
	env.ExecuteWorkflow(gc.Run, gc.Input{Providers: []string{"a"}})
	var failure *temporal.ApplicationError
	require.ErrorAs(t, env.GetWorkflowError(), &failure)
	require.Equal(t, gc.ErrRefused, failure.Type())
	require.Equal(t, "a: too many orphans", failure.Message())
	var details gc.Result
	require.NoError(t, failure.Details(&details))
	require.Equal(t, planned, details)
}

func TestMarkdown_SaysWhyASweepOrADeleteFailed(t *testing.T) {
	t.Parallel()
	r := gc.Result{Sweeps: []gc.Sweep{
		{Fault: &providererr.Fault{Text: "no\naccess"}},
		{SweepReport: gcact.SweepReport{Findings: []gcact.Finding{{ID: "x", Error: "it is locked"}}}},
	}}
	require.Contains(t, r.Markdown(), "**skipped**: `no access`")
	require.Contains(t, r.Markdown(), "; not deleted: `it is locked`")
}
