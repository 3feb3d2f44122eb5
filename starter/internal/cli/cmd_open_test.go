package cli

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/temporal"

	openproxyact "github.com/egressfleet/egressfleet/activities/openproxy"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/openproxy"
)

// fakeOpenCheck returns a fixed open-proxy check result.
type fakeOpenCheck struct {
	fakeFleet
	result openproxy.Result
	err    error
	in     openproxy.Input
	paused []string
}

func (c *fakeOpenCheck) RunSweep(_ context.Context, s schedules.Schedule, input, result any) error {
	if s.ID != "open-proxy-check" {
		return errors.New("another schedule: " + s.ID)
	}
	c.in, *result.(*openproxy.Result) = input.(openproxy.Input), c.result
	return c.err
}

func (c *fakeOpenCheck) ScheduleState(_ context.Context, schedule string) (schedules.State, error) {
	return schedules.State{ID: schedule, Every: 10 * time.Minute}, c.err
}

func (c *fakeOpenCheck) PauseSchedule(_ context.Context, schedule, note string) error {
	c.paused = append(c.paused, schedule+": "+note)
	return nil
}

func (*fakeOpenCheck) LastFailure(context.Context, string) (at time.Time, failure, err error) {
	return time.Time{}, nil, nil
}

func (c *fakeOpenCheck) LastResult(context.Context, string, any) (time.Time, error) {
	return time.Time{}, fleet.ErrNoRun
}

var openResult = openproxy.Result{
	Probed: 4, Counts: map[string]openproxyact.Counts{"local": {Closed: 1}, "gcp": {Open: 1, Unknown: 2}},
	Open: []string{"default/a"},
	Changed: []openproxyact.Change{{
		Proxy: "default/a", Status: v1.ConditionTrue, Reason: v1.ReasonOpenProxy, Text: "granted:\n200",
	}},
	FailedSignals: 1, Unlisted: 3, Faults: []providererr.Fault{{Text: "Visibility is unavailable"}},
}

func TestOpenRun_ListsOpenProxies(t *testing.T) {
	t.Parallel()
	c := &fakeOpenCheck{result: openResult}
	out, errOut, code := run(t.Context(), c, "", "open", "run", "--patience", "5s")
	require.Zero(t, code, errOut)
	require.Equal(t, 5*time.Second, c.in.StartTimeout)
	require.Equal(t, `PROVIDER  OPEN  CLOSED  UNKNOWN
gcp       1     0       2
local     0     1       0

open: default/a

PROXY      OPEN  REASON     DETAIL
default/a  True  OpenProxy  granted: 200

a page failed: Visibility is unavailable

3 more entries are not listed

1 changes could not be signalled; the next check retries
`, out)
	out, _, code = run(t.Context(), c, "", "open", "run", "-o", "json")
	require.Zero(t, code)
	require.Contains(t, out, `"open": [`)
	_, errOut, code = run(t.Context(), c, "", "open", "pause", "--reason", "moving")
	require.Zero(t, code, errOut)
	require.Equal(t, []string{"open-proxy-check: moving"}, c.paused)
}

func TestOpenRun_FailsWithoutOutsideWorker(t *testing.T) {
	t.Parallel()
	c := &fakeOpenCheck{
		result: openproxy.Result{Counts: map[string]openproxyact.Counts{"gcp": {Unknown: 2}}, NoSecondProber: true},
		err: temporal.NewNonRetryableApplicationError(
			"start a worker with the outside role", openproxy.ErrNoSecondProber, nil),
	}
	out, errOut, code := run(t.Context(), c, "", "open", "run")
	require.Equal(t, exitFailure, code)
	require.Contains(t, out, "gcp       0     0       2")
	require.Equal(t, "egressfleet: open: start a worker with the outside role\n", errOut)
	c.err = fleet.ErrUnavailable
	out, errOut, code = run(t.Context(), c, "", "open", "run")
	require.Equal(t, exitUnavailable, code)
	require.Empty(t, out)
	require.Contains(t, errOut, "open: "+fleet.ErrUnavailable.Error())
}

func TestStatus_ExplainsMissingSchedule(t *testing.T) {
	t.Parallel()
	c := &fakeOpenCheck{}
	out, errOut, code := run(t.Context(), c, "", "open", "status")
	require.Zero(t, code, errOut)
	require.Contains(t, out, "open-proxy-check: every 10m0s\n")
	c.err = fmt.Errorf("%w: of Temporal", fleet.ErrNoSchedule)
	for command, creator := range map[string]string{"open": "a worker with the outside role", "drift": "a worker"} {
		_, errOut, code = run(t.Context(), c, "", command, "status")
		require.Equal(t, exitFailure, code)
		require.Contains(t, errOut, "does not exist; "+creator+" creates it within a minute")
	}
	c.err = fleet.ErrUnavailable
	_, errOut, _ = run(t.Context(), c, "", "open", "status")
	require.Contains(t, errOut, fleet.ErrUnavailable.Error())
}
