package apirole

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/common/expfmt"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/serviceerror"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// fakeSchedules maps schedule IDs to a state or an error.
type fakeSchedules map[string]any

func (a fakeSchedules) state(_ context.Context, id string) (schedules.State, error) {
	switch value := a[id].(type) {
	case schedules.State:
		return value, nil
	case error:
		return schedules.State{}, value
	default:
		return schedules.State{}, fleet.ErrNoSchedule
	}
}

func TestScheduleMetrics_MirrorTemporal(t *testing.T) {
	t.Parallel()
	at := time.Unix(1700000000, 0)
	states := fakeSchedules{
		"orphan-gc":   schedules.State{Every: 10 * time.Minute, LastSuccess: at},
		"drift-sweep": schedules.State{Every: 2 * time.Minute, Paused: true, Made: at.Add(time.Second)},
	}
	p := NewScheduleMetrics(states.state, slog.New(slog.DiscardHandler))
	scrape := func() string {
		text, err := testutil.CollectAndFormat(p, expfmt.TypeTextPlain, "egressfleet_schedule_paused",
			"egressfleet_schedule_interval_seconds", "egressfleet_schedule_last_success_timestamp_seconds")
		require.NoError(t, err)
		return string(text)
	}
	require.NotContains(t, scrape(), "orphan-gc", "not polled yet")
	p.poll(t.Context())
	for _, want := range []string{
		"egressfleet_schedule_last_success_timestamp_seconds{schedule=\"orphan-gc\"} 1.7e+09\n",
		"egressfleet_schedule_last_success_timestamp_seconds{schedule=\"drift-sweep\"} 1.700000001e+09\n",
		"egressfleet_schedule_interval_seconds{schedule=\"drift-sweep\"} 120\n",
		"egressfleet_schedule_paused{schedule=\"drift-sweep\"} 1\n",
		"egressfleet_schedule_paused{schedule=\"orphan-gc\"} 0\n",
	} {
		require.Contains(t, scrape(), want)
	}
	require.NotContains(t, scrape(), "open-proxy-check", "the schedule does not exist")

	before := scrape()
	states["orphan-gc"] = errors.Join(fleet.ErrUnavailable)
	p.poll(t.Context())
	require.Equal(t, before, scrape(), "a failed poll keeps the previous state")
}

func TestScheduleMetrics_LetMissingSchedulesAge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ran := schedules.State{Every: time.Hour, LastSuccess: start.Add(-time.Minute)}
		states := fakeSchedules{"drift-sweep": ran, "open-proxy-check": ran}
		p := NewScheduleMetrics(states.state, slog.New(slog.DiscardHandler))
		p.poll(t.Context())
		clear(states)
		<-time.After(time.Hour)
		p.poll(t.Context())

		require.Equal(t, ran, p.cached["drift-sweep"], "deleted since the first poll")
		require.Equal(t, schedules.State{Every: schedules.OrphanGC().Every, Made: start}, p.cached["orphan-gc"],
			"missing since the first poll")
		require.NotContains(t, p.cached, "open-proxy-check", "an installation need not have it")
	})
}

func TestScheduleMetrics_ReadEveryScheduleFromSlowServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow := func(ctx context.Context, _ string) (schedules.State, error) {
			select {
			case <-time.After(schedulePollTimeout / 2):
				return schedules.State{Every: time.Hour}, nil
			case <-ctx.Done():
				return schedules.State{}, ctx.Err()
			}
		}
		p := NewScheduleMetrics(slow, slog.New(slog.DiscardHandler))
		p.poll(t.Context())
		require.Len(t, p.cached, len(p.known))
	})
}

func kindsOf(problems []v1.FleetProblem) (kinds []string) {
	for _, p := range problems {
		kinds = append(kinds, p.Kind)
	}
	return kinds
}

func TestProblems_BlameSchedulesOnlyWhileTemporalAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lastWeek := time.Now().Add(-7 * 24 * time.Hour)
		var down atomic.Bool
		s := NewScheduleMetrics(func(context.Context, string) (schedules.State, error) {
			if down.Load() {
				return schedules.State{}, errors.New("unavailable")
			}
			return schedules.State{Every: time.Minute, LastSuccess: lastWeek}, nil
		}, slog.New(slog.DiscardHandler))
		go s.run(t.Context()) //nolint:errcheck // always nil
		after := func(d time.Duration) []string {
			<-time.After(d)
			synctest.Wait()
			return kindsOf(s.Problems())
		}
		require.Empty(t, after(2*time.Minute), "the fleet has only just started")
		require.Equal(t, []string{v1.ProblemScheduleStopped}, after(2*time.Minute))
		down.Store(true)
		require.Empty(t, after(time.Hour))
		down.Store(false)
		require.Empty(t, after(2*time.Minute))
	})
}

func TestProblems_NameAStuckScheduleUntilItIsDeleted(t *testing.T) {
	t.Parallel()
	failure := serviceerror.NewWorkflowNotReady("Workflow Task in failed state")
	s := NewScheduleMetrics(func(context.Context, string) (schedules.State, error) {
		return schedules.State{}, failure
	}, slog.New(slog.DiscardHandler))
	s.refresh(t.Context(), schedules.HealthRound())
	require.Len(t, s.Problems(), 1)
	require.Contains(t, s.Problems()[0].Next, "temporal schedule delete --schedule-id health-round")

	failure = fleet.ErrNoSchedule
	s.refresh(t.Context(), schedules.HealthRound())
	require.Empty(t, s.Problems())
}
