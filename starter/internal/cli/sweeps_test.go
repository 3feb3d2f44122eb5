package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/temporal"

	driftact "github.com/egressfleet/egressfleet/activities/drift"
	gcact "github.com/egressfleet/egressfleet/activities/gc"
	providercheckact "github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

// fakeSweeps returns a fixed result and records calls.
type fakeSweeps struct {
	unowned  []v1.UnownedInstances
	result   any
	err      error
	noRun    bool      // LastResult returns ErrNoRun
	endedAt  time.Time // time of the last result; zero means noon
	failedAt time.Time
	failure  error // returned by LastFailure
	state    schedules.State
	calls    []string
}

func (f *fakeSweeps) RunSweep(_ context.Context, s schedules.Schedule, input, result any) error {
	in, _ := json.Marshal(input)
	f.calls = append(f.calls, fmt.Sprintf("run %s %s", s.ID, in))
	return errors.Join(f.err, f.fill(result))
}

func (f *fakeSweeps) fill(result any) error {
	raw, err := json.Marshal(f.result)
	return errors.Join(err, json.Unmarshal(raw, result))
}

func (f *fakeSweeps) PauseSchedule(_ context.Context, schedule, note string) error {
	f.calls = append(f.calls, "pause "+schedule+" because "+note)
	return f.err
}

func (f *fakeSweeps) ResumeSchedule(_ context.Context, schedule, note string) error {
	f.calls = append(f.calls, "resume "+schedule+" because "+note)
	return f.err
}

func (f *fakeSweeps) ScheduleState(_ context.Context, schedule string) (schedules.State, error) {
	s := f.state
	s.ID = schedule
	return s, f.err
}

func (f *fakeSweeps) LastResult(_ context.Context, _ string, result any) (time.Time, error) {
	if f.noRun {
		return time.Time{}, fleet.ErrNoRun
	}
	if f.endedAt.IsZero() {
		return noon, f.fill(result)
	}
	return f.endedAt, f.fill(result)
}

func (f *fakeSweeps) LastFailure(context.Context, string) (at time.Time, failure, err error) {
	return f.failedAt, f.failure, nil
}

func (f *fakeSweeps) LastCollection(context.Context) (v1.Collection, error) {
	return v1.Collection{Unowned: f.unowned}, f.err
}

func gcResult() gc.Result {
	return gc.Result{Sweeps: []gc.Sweep{
		{SweepReport: gcact.SweepReport{
			Provider: "gcp", Listed: 9, Owned: 4, TooNew: 1, Orphans: 2, Uncertain: 2, Deleted: 1, Unlisted: 3,
			Omitted: []string{"zone-b", "zone-c"},
			Findings: []gcact.Finding{
				{
					ID: "zone-a/x", Kind: "instance", Owner: "default/x", CreatedAt: noon.Add(-time.Hour),
					Reason: "OwnerClosed", Detail: "it is\nTerminated", IsOrphan: true, Deleted: true,
				},
				{
					ID: "zone-a/y", Kind: "volume", Owner: "default/y",
					Reason: "OwnerMissing", Detail: "none", IsOrphan: true, Error: "409",
				},
				{ID: "zone-a/z", Kind: "instance", Reason: "NoOwner", Detail: "it carries no owner mark"},
			},
		}},
		{
			SweepReport: gcact.SweepReport{Provider: "kvm"},
			Fault:       &providererr.Fault{Class: providers.ErrTransient, Text: "no\nroute"},
		},
	}}
}

const wantGCTable = `PROVIDER  LISTED  RECENT  UNCERTAIN  ORPHANS  DELETED
gcp       9       1       2          2        1
kvm       0       0       0          0        0

-        ID        KIND      OWNER      AGE  REASON        DETAIL
deleted  zone-a/x  instance  default/x  1h   OwnerClosed   it is Terminated
failed   zone-a/y  volume    default/y  -    OwnerMissing  none
kept     zone-a/z  instance  -          -    NoOwner       it carries no owner mark

gcp: 3 more are not listed

gcp: could not be listed: zone-b, zone-c

gcp: zone-a/y was not deleted: 409

kvm was skipped: no route
`

func gcPlanResult() gc.Result {
	return gc.Result{Sweeps: []gc.Sweep{{SweepReport: gcact.SweepReport{
		Provider: "gcp", Listed: 1, Orphans: 1,
		Findings: []gcact.Finding{{ID: "zone-a/x", Kind: "instance", Reason: "OwnerClosed", Detail: "ended", IsOrphan: true}},
	}}}}
}

func driftResult() drift.Result {
	return drift.Result{Sweeps: []drift.Sweep{
		{DriftReport: driftact.DriftReport{
			Provider: "gcp", Running: 5, Listed: 4, Hinted: 2, Unlisted: 1, Omitted: []string{"zone-b"},
			Hints: []driftact.Hint{{Proxy: "default/a", ID: "zone-a/x", Reason: "is not listed", Error: "no\nworker"}},
		}},
		{DriftReport: driftact.DriftReport{Provider: "kvm"}, Fault: &providererr.Fault{Text: "no route"}},
	}}
}

const wantDriftTable = `PROVIDER  RUNNING  LISTED  DRIFTED
gcp       5        4       2
kvm       0        0       0

PROXY      ID        DETAIL         ERROR
default/a  zone-a/x  is not listed  no worker

gcp: 1 more are not listed

gcp: could not be listed: zone-b

kvm was skipped: no route
`

func checkResult() providercheck.Result {
	return providercheck.Result{
		At: noon.Add(-2 * time.Minute),
		Providers: []providercheckact.Result{
			{Provider: "bare"},
			{Provider: "kvm", Supported: true, Targets: []providers.TargetStatus{
				{Target: "host-a", Ready: true, Reason: "Reachable"},
				{Target: "host-b", Reason: "Timeout", Message: "after 5 s"},
			}},
		},
		Transitions: []providercheck.Transition{{Provider: "kvm", Target: "host-b", From: "Reachable", To: "Timeout"}},
	}
}

const wantCheckTable = `PROVIDER  TARGET  READY  REASON       MESSAGE          AGE
bare      -       -      unsupported  not implemented  2m
kvm       host-a  yes    Reachable    -                2m
kvm       host-b  no     Timeout      after 5 s        2m

kvm host-b: from Reachable to Timeout
`

func TestSweeps_RunAndPlan(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		args   string
		result any
		calls  string
		want   string
	}{
		"gc plan": {
			"gc plan", gcPlanResult(), `run orphan-gc {"plan":true}`,
			"PROVIDER  LISTED  RECENT  UNCERTAIN  ORPHANS  DELETED\n" +
				"gcp       1       0       0          1        0\n\n" +
				"-       ID        KIND      OWNER  AGE  REASON       DETAIL\n" +
				"orphan  zone-a/x  instance  -      -    OwnerClosed  ended\n",
		},
		"gc run": {"gc run", gcResult(), `run orphan-gc {}`, wantGCTable},
		"gc run with everything": {
			"gc run --provider gcp --force --include-unproven --everything", gcResult(),
			`run orphan-gc {"providers":["gcp"],"force":true,"includeUnproven":true,"everything":true}`, wantGCTable,
		},
		"drift plan": {
			"drift plan --provider gcp", driftResult(),
			`run drift-sweep {"providers":["gcp"],"plan":true}`, wantDriftTable,
		},
		"drift run": {"drift run", driftResult(), `run drift-sweep {}`, wantDriftTable},
		"check run": {
			"check run --provider kvm", checkResult(), `run provider-check/some {"providers":["kvm"]}`, wantCheckTable,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &fakeSweeps{result: tc.result}
			out, errOut, code := run(t.Context(), &fakeFleet{Sweeps: s}, "", strings.Fields(tc.args)...)
			require.Zero(t, code, errOut)
			require.Equal(t, tc.want, out)
			require.Equal(t, []string{tc.calls}, s.calls)

			out, errOut, code = run(t.Context(), &fakeFleet{Sweeps: s}, "", append(strings.Fields(tc.args), "-o", "json")...)
			require.Zero(t, code, errOut)
			want, err := json.Marshal(tc.result)
			require.NoError(t, err)
			require.JSONEq(t, string(want), out)
		})
	}
}

func TestGC_RefusedRunPrintsFindingsAndFails(t *testing.T) {
	t.Parallel()
	r := gcPlanResult()
	r.Sweeps[0].Refused = "6 of 6 would be deleted"
	s := &fakeSweeps{result: r, err: temporal.NewNonRetryableApplicationError("too many", gc.ErrRefused, nil)}
	out, errOut, code := run(t.Context(), &fakeFleet{Sweeps: s}, "", "gc", "run")
	require.Equal(t, 1, code)
	require.Contains(t, out, "kept  zone-a/x")
	require.Contains(t, out, "gcp: 6 of 6 would be deleted\n")
	require.Contains(t, errOut, "too many orphans")
}

func TestSweeps_ReportUnavailableFleet(t *testing.T) {
	t.Parallel()
	for _, args := range []string{
		"gc run", "gc plan", "drift run", "drift plan", "check run", "gc pause", "gc resume", "gc status",
	} {
		s := &fakeSweeps{err: fmt.Errorf("%w: gone", fleet.ErrUnavailable)}
		out, errOut, code := run(t.Context(), &fakeFleet{Sweeps: s}, "", strings.Fields(args)...)
		require.Equal(t, exitUnavailable, code, args)
		require.Empty(t, out, args)
		require.Contains(t, errOut, "unavailable", args)
	}
}

func TestSweeps_PauseAndResume(t *testing.T) {
	t.Parallel()
	for _, use := range []string{"gc orphan-gc", "drift drift-sweep", "check provider-check"} {
		name, schedule, _ := strings.Cut(use, " ")
		s := &fakeSweeps{}
		f := &fakeFleet{Sweeps: s}
		out, errOut, code := run(t.Context(), f, "", name, "pause", "--reason", "audit")
		require.Zero(t, code, errOut)
		require.Equal(t, schedule+": paused\n", out)
		out, errOut, code = run(t.Context(), f, "", name, "resume")
		require.Zero(t, code, errOut)
		require.Equal(t, schedule+": resumed\n", out)
		require.Equal(t, []string{
			"pause " + schedule + " because audit", "resume " + schedule + " because egressfleet resume",
		}, s.calls)
	}
}

func TestSweeps_Status(t *testing.T) {
	t.Parallel()
	state := schedules.State{
		Every: time.Minute, LastRun: noon.Add(-30 * time.Second), LastSuccess: noon.Add(-90 * time.Second),
		NextRun: noon.Add(30 * time.Second),
	}
	paused := state
	paused.Paused, paused.Note = true, "audit"
	const times = "last success: 1m30s ago\nlast run:     30s ago\n"
	for name, tc := range map[string]struct {
		args  string
		sweep *fakeSweeps
		want  string
	}{
		"gc": {
			"gc status", &fakeSweeps{state: state, result: gcResult()},
			"orphan-gc: every 1m0s\n" + times + "next run:     in 30s\n\n" + wantGCTable,
		},
		"drift": {
			"drift status", &fakeSweeps{state: paused, result: driftResult()},
			"drift-sweep: every 1m0s, PAUSED: audit\n" + times + "\n" + wantDriftTable,
		},
		"check": {
			"check status", &fakeSweeps{state: state, result: checkResult()},
			"provider-check: every 1m0s\n" + times + "next run:     in 30s\n\n" + wantCheckTable,
		},
		"refused after last success": {
			"gc status", &fakeSweeps{
				state: state, result: gc.Result{}, endedAt: noon.Add(-90 * time.Second), failedAt: noon.Add(-30 * time.Second),
				failure: temporal.NewApplicationError("gcp: 9 of 10\nare orphans", gc.ErrRefused),
			},
			"orphan-gc: every 1m0s\n" + times + "next run:     in 30s\n" +
				"last failure: 30s ago; REFUSED: gcp: 9 of 10 are orphans\n\n" +
				"PROVIDER  LISTED  RECENT  UNCERTAIN  ORPHANS  DELETED\n",
		},
		"succeeded after failure": {
			"check status", &fakeSweeps{
				state: state, result: checkResult(), failedAt: noon.Add(-time.Second), failure: errors.New("no worker"),
			},
			"provider-check: every 1m0s\n" + times + "next run:     in 30s\n\n" + wantCheckTable,
		},
		"never succeeded": {
			"drift status", &fakeSweeps{
				state: schedules.State{Every: time.Minute, LastRun: noon.Add(-time.Minute)}, noRun: true,
				failedAt: noon.Add(-time.Second), failure: errors.New("no\nworker"),
			},
			"drift-sweep: every 1m0s\nlast success: none on record\nlast run:     1m0s ago\n" +
				"last failure: 1s ago; no worker\n",
		},
		"never": {
			"gc status", &fakeSweeps{state: schedules.State{Every: time.Minute}, noRun: true},
			"orphan-gc: every 1m0s\nlast success: none on record\nlast run:     none on record\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, errOut, code := run(t.Context(), &fakeFleet{Sweeps: tc.sweep}, "", strings.Fields(tc.args)...)
			require.Zero(t, code, errOut)
			require.Equal(t, tc.want, out)
		})
	}
	f := &fakeFleet{Sweeps: &fakeSweeps{state: paused, result: checkResult()}}
	out, _, code := run(t.Context(), f, "", "check", "status", "-o", "json")
	require.Zero(t, code)
	var object struct {
		ID, Every string
		Paused    bool
		Result    providercheck.Result
	}
	require.NoError(t, json.Unmarshal([]byte(out), &object))
	require.Equal(t, "provider-check", object.ID)
	require.Equal(t, "1m0s", object.Every)
	require.True(t, object.Paused)
	require.Equal(t, checkResult(), object.Result)
}

func TestDriftTable_SaysThatTheInstancesOfEndedJobsAreDeleted(t *testing.T) {
	t.Parallel()
	r := drift.Result{Sweeps: []drift.Sweep{{Provider: "gcp", EndedWithJobs: 2}}}
	require.Contains(t, driftTable(view{}, r), "gcp: instances to delete because their job has ended: 2")
}
