package cli

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	healthact "github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/health"
)

// fakeHealth returns a fixed health round result and records calls.
type fakeHealth struct {
	*fakeFleet
	result health.Result
	err    error
	calls  []string
}

func (f *fakeHealth) RunSweep(_ context.Context, s schedules.Schedule, _, result any) error {
	f.calls = append(f.calls, "run "+s.ID)
	if f.err != nil {
		return f.err
	}
	raw, err := json.Marshal(f.result)
	return errors.Join(err, json.Unmarshal(raw, result))
}

func (f *fakeHealth) PauseSchedule(_ context.Context, schedule, note string) error {
	f.calls = append(f.calls, "pause "+schedule+" because "+note)
	return f.err
}

func (f *fakeHealth) ResumeSchedule(_ context.Context, schedule, note string) error {
	f.calls = append(f.calls, "resume "+schedule+" because "+note)
	return f.err
}

func (f *fakeHealth) ScheduleState(_ context.Context, schedule string) (schedules.State, error) {
	f.calls = append(f.calls, "status "+schedule)
	return schedules.State{
		ID: schedule, Every: time.Minute, LastSuccess: noon.Add(-40 * time.Second), LastRun: noon.Add(-42 * time.Second),
		NextRun: noon.Add(18 * time.Second),
	}, f.err
}

func TestHealthRun_PrintsTable(t *testing.T) {
	t.Parallel()
	const head = "PROVIDER  PASSED  FAILED  UNDECIDED  BREAKER  OVERDUE  REPLACED\n"
	for name, c := range map[string]struct {
		result health.Result
		want   string
	}{
		"no proxies": {health.Result{}, "no running proxies\n"},
		"all healthy": {
			health.Result{Providers: []health.Provider{{Name: "gcp", Tally: healthact.Tally{Passed: 4}}}},
			head + "gcp       4       0       0          closed   0        -\n",
		},
		"one was replaced": {
			health.Result{Providers: []health.Provider{{
				Name: "gcp", Tally: healthact.Tally{Passed: 3, Failed: 2}, Failing: 2, Replaced: []string{"default/a"},
			}}},
			head + "gcp       3       2       0          closed   2        default/a\n",
		},
		"most fail": {
			health.Result{Providers: []health.Provider{{
				Name: "gcp", Tally: healthact.Tally{Passed: 1, Failed: 3}, Failing: 3, Breaker: true,
			}}},
			head + "gcp       1       3       0          OPEN     3        -\n" +
				"\ngcp: more than half of the proxies are failing; replacements are suspended\n",
		},
		"some changed": {
			health.Result{
				Providers: []health.Provider{{Name: "gcp", Tally: healthact.Tally{Passed: 1, Failed: 1, Undecided: 1}}},
				Changed: []healthact.Change{
					{Proxy: "default/a", Healthy: true, Reason: v1.ReasonHealthy, Text: "200"},
					{Proxy: "default/b", Reason: v1.ReasonRefused, Text: "403\nForbidden"},
					{Proxy: "default/c", Reason: v1.ReasonInconclusive},
				},
				Unlisted: 2,
			},
			head + "gcp       1       1       1          closed   0        -\n" +
				"\nPROXY      HEALTH     REASON        DETAIL\n" +
				"default/a  healthy    Healthy       200\n" +
				"default/b  unhealthy  Refused       403 Forbidden\n" +
				"default/c  unknown    Inconclusive  -\n" +
				"\n2 more changes are not listed\n",
		},
		"partial failure": {
			health.Result{
				Providers: []health.Provider{{Name: "gcp", Failing: 1, Fault: &providererr.Fault{Text: "no\nanswer"}}},
				Faults:    []providererr.Fault{{Text: "timed out"}}, FailedSignals: 1,
			},
			head + "gcp       0       0       0          closed   1        -\n" +
				"\ngcp: requesting replacements failed: no answer\n" +
				"\n1 changes could not be signalled; the next round retries\n" +
				"\na batch failed: timed out\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := &fakeHealth{fakeFleet: &fakeFleet{}, result: c.result}
			out, errOut, code := run(t.Context(), f, "", "health", "run")
			require.Zero(t, code, errOut)
			require.Equal(t, c.want, out)
			require.Equal(t, []string{"run health-round"}, f.calls)
		})
	}
}

func TestHealthRun_PrintsJSON(t *testing.T) {
	t.Parallel()
	want := health.Result{Probed: 1, Providers: []health.Provider{{Name: "gcp", Tally: healthact.Tally{Passed: 1}}}}
	f := &fakeHealth{fakeFleet: &fakeFleet{}, result: want}
	out, errOut, code := run(t.Context(), f, "", "health", "run", "-o", "json")
	require.Zero(t, code, errOut)
	var got health.Result
	require.NoError(t, json.Unmarshal([]byte(out), &got))
	require.Equal(t, want, got)
}

func (*fakeHealth) LastFailure(context.Context, string) (at time.Time, failure, err error) {
	return time.Time{}, nil, nil
}

func (f *fakeHealth) LastResult(context.Context, string, any) (time.Time, error) {
	return time.Time{}, fleet.ErrNoRun
}

func TestHealth_PauseResumeStatus(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		args        []string
		calls, want string
	}{
		"paused": {
			[]string{"pause", "--reason", "lab moves"}, "pause health-round because lab moves", "health-round: paused\n",
		},
		"resumed": {[]string{"resume"}, "resume health-round because egressfleet resume", "health-round: resumed\n"},
		"shown": {
			[]string{"status"},
			"status health-round",
			"health-round: every 1m0s\nlast success: 40s ago\nlast run:     42s ago\nnext run:     in 18s\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := &fakeHealth{fakeFleet: &fakeFleet{}}
			out, errOut, code := run(t.Context(), f, "", append([]string{"health"}, c.args...)...)
			require.Zero(t, code, errOut)
			require.Equal(t, c.want, out)
			require.Equal(t, []string{c.calls}, f.calls)

			f.err = fleet.ErrUnavailable
			_, errOut, code = run(t.Context(), f, "", append([]string{"health"}, c.args...)...)
			require.Equal(t, exitUnavailable, code)
			require.Contains(t, errOut, "health-round")
		})
	}
}

func TestHealthRun_ReportsErrors(t *testing.T) {
	t.Parallel()
	f := &fakeHealth{fakeFleet: &fakeFleet{}, err: fleet.ErrUnavailable}
	out, errOut, code := run(t.Context(), f, "", "health", "run")
	require.Equal(t, exitUnavailable, code)
	require.Empty(t, out)
	require.Contains(t, errOut, "health: ")
	_, _, code = run(t.Context(), &fakeHealth{fakeFleet: &fakeFleet{}}, "", "health", "run", "everything")
	require.Equal(t, exitUsage, code)
}
