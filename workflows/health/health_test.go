package health_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/temporal"

	healthact "github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
	"github.com/egressfleet/egressfleet/workflows/health"
)

var errInjected = temporal.NewNonRetryableApplicationError("injected", "test", nil)

// round stubs the activities. An empty batch fails, as do replacements on provider "broken".
type round struct {
	batches   []healthact.BatchReport
	summaries []healthact.Summary
}

func (r *round) HealthPages(context.Context) (pages [][]byte, _ error) {
	for i := range r.batches {
		pages = append(pages, make([]byte, i+1))
	}
	return pages, nil
}

func (r *round) ProbeBatch(_ context.Context, page []byte) (healthact.BatchReport, error) {
	if report := r.batches[len(page)-1]; report.Probed > 0 {
		return report, nil
	}
	return healthact.BatchReport{}, errInjected
}

func (*round) ReplaceFailing(_ context.Context, in healthact.ReplaceInput) (out healthact.ReplaceResult, _ error) {
	if in.Provider == "broken" || in.Round == "" {
		return out, errInjected
	}
	for _, f := range in.Failing {
		out.Accepted = append(out.Accepted, f.Name)
	}
	return out, nil
}

func (r *round) NoteHealth(_ context.Context, summaries []healthact.Summary) error {
	r.summaries = summaries
	return errInjected // must not fail the round
}

func run(t *testing.T, batches ...healthact.BatchReport) (result health.Result, _ []healthact.Summary) {
	t.Helper()
	env, r := workflowenv.New(), &round{batches: batches}
	env.RegisterActivity(r)
	env.ExecuteWorkflow(health.Run, health.Input{})
	require.NoError(t, env.GetWorkflowError())
	require.NoError(t, env.GetWorkflowResult(&result))
	return result, r.summaries
}

// batch reports one failing proxy for each start time, named after it.
func batch(provider string, passed int, failingSince ...int64) healthact.BatchReport {
	r := healthact.BatchReport{
		Probed: passed + len(failingSince), Reasons: map[string]int{"Healthy": passed},
		Tallies: map[string]healthact.Tally{provider: {Passed: passed, Failed: len(failingSince)}},
	}
	for _, since := range failingSince {
		r.Failing = append(r.Failing, healthact.Failing{
			Provider: provider, Name: strconv.FormatInt(since, 10), Since: time.Unix(since, 0),
		})
	}
	return r
}

func TestRun_ReplacesLongestFailingFirst(t *testing.T) {
	t.Parallel()
	r, _ := run(t, batch("b", 1, 1), batch("a", 5, 10), batch("a", 0, 30, 9))
	require.Equal(t, []string{"9", "10", "30"}, r.Providers[0].Replaced)
	require.Equal(t, []string{"1"}, r.Providers[1].Replaced)
	require.Equal(t, 10, r.Probed)
	require.Equal(t, 6, r.Reasons["Healthy"])
}

func TestRun_OpensBreakerPerProviderAcrossBatches(t *testing.T) {
	t.Parallel()
	r, summaries := run(t, batch("a", 0, 1), batch("a", 1, 2), batch("b", 9, 3))
	require.Equal(t, []healthact.Summary{
		{Provider: "a", Tally: healthact.Tally{Passed: 1, Failed: 2}, Breaker: true},
		{Provider: "b", Tally: healthact.Tally{Passed: 9, Failed: 1}, Replaced: 1},
	}, summaries)
	require.Contains(t, r.Markdown(), "**open**")
}

func TestRun_ContinuesAfterFailedActivities(t *testing.T) {
	t.Parallel()
	r, _ := run(t, healthact.BatchReport{}, batch("broken", 1, 1), batch("good", 1, 2))
	require.Len(t, r.Faults, 1)
	require.NotNil(t, r.Providers[0].Fault)
	require.Equal(t, []string{"2"}, r.Providers[1].Replaced)
}

func TestRun_BoundsPayloads(t *testing.T) {
	t.Parallel()
	b := batch("a", 300, make([]int64, 50)...)
	b.Changed, b.Unlisted = make([]healthact.Change, 150), 1
	r, _ := run(t, b, b)
	require.Len(t, r.Changed, 200)
	require.Equal(t, 102, r.Unlisted)
	require.Equal(t, 100, r.Providers[0].Failing)
	require.Len(t, r.Providers[0].Replaced, 20)
}
