package cost

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

func TestPerProxyDay_ScalesCounts(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		src     source
		proxies int
		want    counts
	}{
		"shared sweep every two minutes": {
			source{
				counted: counts{Actions: 50, Counter: 60, Events: 270},
				cycles:  10, perDay: cyclesPerDay(2 * time.Minute),
			},
			1000,
			counts{Actions: 3.6, Counter: 4.32, Events: 19.44},
		},
		"hourly poll per proxy": {
			source{counted: counts{Actions: 280, Events: 60}, cycles: 260, perDay: 20 * cyclesPerDay(time.Hour)},
			20,
			counts{Actions: 24 * 280.0 / 260, Events: 24 * 60.0 / 260},
		},
		"a new run every week": {
			source{counted: counts{Actions: 40}, cycles: 10, perDay: 10 * cyclesPerDay(7*day)}, 10, counts{Actions: 4.0 / 7},
		},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.src.proxies = c.proxies
			got, err := c.src.perProxyDay()
			require.NoError(t, err)
			requireCounts(t, c.want, got)
		})
	}
	_, err := source{name: "watch", counted: counts{Actions: 1}, perDay: 24, proxies: 10}.perProxyDay()
	require.EqualError(t, err, "watch: cannot scale 0 cycles over 10 proxies")
	_, err = source{name: "watch", cycles: 1}.perProxyDay()
	require.EqualError(t, err, "watch: cannot scale 1 cycles over 0 proxies")
}

func requireCounts(t *testing.T, want, got counts) {
	t.Helper()
	const epsilon = 1e-9
	require.InDelta(t, want.Actions, got.Actions, epsilon)
	require.InDelta(t, want.Counter, got.Counter, epsilon)
	require.InDelta(t, want.Events, got.Events, epsilon)
}

func TestActionsOf(t *testing.T) {
	t.Parallel()
	started := func(attribute string) *history.HistoryEvent {
		return &history.HistoryEvent{
			EventType: enums.EVENT_TYPE_WORKFLOW_EXECUTION_STARTED,
			Attributes: &history.HistoryEvent_WorkflowExecutionStartedEventAttributes{
				WorkflowExecutionStartedEventAttributes: &history.WorkflowExecutionStartedEventAttributes{
					SearchAttributes: searchAttributes(attribute),
				},
			},
		}
	}
	upsert := func(attribute string) *history.HistoryEvent {
		return &history.HistoryEvent{
			EventType: enums.EVENT_TYPE_UPSERT_WORKFLOW_SEARCH_ATTRIBUTES,
			Attributes: &history.HistoryEvent_UpsertWorkflowSearchAttributesEventAttributes{
				UpsertWorkflowSearchAttributesEventAttributes: &history.UpsertWorkflowSearchAttributesEventAttributes{
					SearchAttributes: searchAttributes(attribute),
				},
			},
		}
	}
	marker := func(task int64) *history.HistoryEvent {
		return &history.HistoryEvent{
			EventType: enums.EVENT_TYPE_MARKER_RECORDED,
			Attributes: &history.HistoryEvent_MarkerRecordedEventAttributes{
				MarkerRecordedEventAttributes: &history.MarkerRecordedEventAttributes{WorkflowTaskCompletedEventId: task},
			},
		}
	}
	plain := func(kinds ...enums.EventType) (all []*history.HistoryEvent) {
		for _, kind := range kinds {
			all = append(all, &history.HistoryEvent{EventType: kind})
		}
		return all
	}
	tests := map[string]struct {
		events    []*history.HistoryEvent
		scheduler bool
		want      float64
	}{
		"manual start":                  {[]*history.HistoryEvent{started("ProxyPhase")}, false, 1},
		"scheduled start":               {[]*history.HistoryEvent{started("TemporalScheduledById")}, false, 3},
		"scheduler workflow":            {[]*history.HistoryEvent{started(""), marker(4)}, true, 0},
		"an upsert":                     {[]*history.HistoryEvent{upsert("ProxyPhase")}, false, 1},
		"version upsert":                {[]*history.HistoryEvent{upsert("TemporalChangeVersion")}, false, 0},
		"markers of one workflow task":  {[]*history.HistoryEvent{marker(4), marker(4)}, false, 1},
		"markers of two workflow tasks": {[]*history.HistoryEvent{marker(4), marker(9)}, false, 2},
		"commands and messages": {plain(
			enums.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED, enums.EVENT_TYPE_TIMER_STARTED,
			enums.EVENT_TYPE_WORKFLOW_EXECUTION_SIGNALED, enums.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_ACCEPTED,
			enums.EVENT_TYPE_WORKFLOW_PROPERTIES_MODIFIED), false, 5},
		"resulting events": {plain(
			enums.EVENT_TYPE_ACTIVITY_TASK_STARTED, enums.EVENT_TYPE_ACTIVITY_TASK_COMPLETED, enums.EVENT_TYPE_TIMER_FIRED,
			enums.EVENT_TYPE_WORKFLOW_TASK_SCHEDULED, enums.EVENT_TYPE_WORKFLOW_TASK_STARTED,
			enums.EVENT_TYPE_WORKFLOW_TASK_COMPLETED, enums.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED,
			enums.EVENT_TYPE_WORKFLOW_EXECUTION_CONTINUED_AS_NEW), false, 0},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.InDelta(t, c.want, actionsOf(c.events, c.scheduler), 0)
		})
	}
}

func searchAttributes(attribute string) *common.SearchAttributes {
	if attribute == "" {
		return nil
	}
	return &common.SearchAttributes{IndexedFields: map[string]*common.Payload{attribute: {}}}
}

func TestActionCounter_Sums(t *testing.T) {
	t.Parallel()
	counter := map[string]float64{
		actionRetry: 7, actionHeartbeat: 2, actionQuery: 1, "command_StartTimer": 5,
		"grpc_PatchSchedule": 100, "grpc_CreateSchedule": 50,
	}
	require.InDelta(t, 10, actionsOutsideHistory(counter), 0, "retries, heartbeats and queries")
	require.InDelta(t, 15, totalActions(counter), 0, "excludes the benchmark's own actions")
}

func TestMeter_ReadsActionsByType(t *testing.T) {
	t.Parallel()
	body := `# TYPE action counter
action{action_type="command_StartTimer",namespace="default",operation="a"} 3
action{action_type="command_StartTimer",namespace="default",operation="b"} 2
action{action_type="grpc_StartWorkflowExecution",namespace="temporal_system",operation="a"} 9
other{namespace="default"} 1
`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, body)
	}))
	t.Cleanup(server.Close)
	_, text, err := net.SplitHostPort(server.Listener.Addr().String())
	require.NoError(t, err)
	port, err := strconv.Atoi(text)
	require.NoError(t, err)
	got, err := (&meter{port: port}).actions(t.Context())
	require.NoError(t, err)
	require.Equal(t, map[string]float64{"command_StartTimer": 5}, got)
	body = "other{namespace=\"default\"} 1\n"
	_, err = (&meter{port: port}).actions(t.Context())
	require.ErrorContains(t, err, `no counter "action"`, "a missing metric must not read as zero cost")
}

func TestSamplesOf_SumsSources(t *testing.T) {
	t.Parallel()
	got, err := samplesOf([]source{
		{"watch", 10, counts{Actions: 26, Counter: 26, Events: 6}, 24, 240},
		{"health-round", 1000, counts{Actions: 70, Counter: 80, Events: 300}, 10, 1440},
	})
	require.NoError(t, err)
	require.InDelta(t, 26+10.08, got["actions"].Value, 1e-9)
	require.InDelta(t, 6+43.2, got["events"].Value, 1e-9)
	require.InDelta(t, 26+11.52, got["actions, the server's counter"].Value, 1e-9)
	require.InDelta(t, 10.08, got["actions: health-round"].Value, 1e-9)
	_, err = samplesOf([]source{{name: "watch"}})
	require.Error(t, err, "an uncounted source must not read as zero cost")
}

func TestSamplesOf_CoversAllFigures(t *testing.T) {
	t.Parallel()
	var all []source
	for _, name := range sources() {
		all = append(all, source{name: name, proxies: 1, cycles: 1})
	}
	samples, err := samplesOf(all)
	require.NoError(t, err)
	require.Len(t, samples, len(Part().Figures))
	for _, f := range Part().Figures {
		require.Contains(t, samples, f.Name)
	}
}

func TestTiming_KeepsProportions(t *testing.T) {
	t.Parallel()
	production := livefleet.ProductionTiming()
	for _, p := range []pace{paceOf(runner.Config{}), paceOf(runner.Config{Short: true})} {
		short := p.timing()
		require.Less(t, short.Steady.Poll, time.Minute)
		require.Equal(t, production.Steady.Lease/production.Steady.Poll, short.Steady.Lease/short.Steady.Poll)
		require.Equal(t, production.Steady.Max/production.Steady.Poll, short.Steady.Max/short.Steady.Poll)
		for _, s := range fleetSchedules() {
			require.Less(t, p.interval(s), s.Every)
		}
	}
	require.Contains(t, fleetSchedules(), schedules.ProviderCheck(), "every default schedule is counted")
}

func TestCrawlSamples_CountsEveryTypeOfAction(t *testing.T) {
	t.Parallel()
	counter := map[string]float64{actionQuery: 1, actionSignalWithStart: 2, actionRetry: 3, "unheard_of": 4}
	require.Equal(t, runner.Samples{
		figureAll:     {Value: 240},
		figureQueries: {Value: 24},
		figureSignals: {Value: 48},
		figureRetries: {Value: 72},
		figureOthers:  {Value: 96},
	}, crawlSamples(counter, time.Hour))
}
