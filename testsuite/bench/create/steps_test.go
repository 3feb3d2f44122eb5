package create

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
)

func event(eventType enums.EventType) *history.HistoryEvent {
	return &history.HistoryEvent{EventType: eventType}
}

func upsertEvent(name string) *history.HistoryEvent {
	fields := map[string]*common.Payload{name: {}}
	return &history.HistoryEvent{
		EventType: enums.EVENT_TYPE_UPSERT_WORKFLOW_SEARCH_ATTRIBUTES,
		Attributes: &history.HistoryEvent_UpsertWorkflowSearchAttributesEventAttributes{
			UpsertWorkflowSearchAttributesEventAttributes: &history.UpsertWorkflowSearchAttributesEventAttributes{
				SearchAttributes: &common.SearchAttributes{IndexedFields: fields},
			},
		},
	}
}

func TestStepsOf_SplitsAtDelete(t *testing.T) {
	t.Parallel()
	accepted := event(enums.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_ACCEPTED)
	activityDone := event(enums.EVENT_TYPE_ACTIVITY_TASK_COMPLETED)
	memo := event(enums.EVENT_TYPE_WORKFLOW_PROPERTIES_MODIFIED)
	create, remove := stepsOf([]*history.HistoryEvent{
		event(enums.EVENT_TYPE_WORKFLOW_EXECUTION_STARTED), upsertEvent(changeVersions),
		accepted, memo, upsertEvent("ProxyPhase"),
		event(enums.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED), activityDone, activityDone, memo,
		accepted, memo, activityDone, event(enums.EVENT_TYPE_ACTIVITY_TASK_CANCELED),
		upsertEvent("ProxyPhase"), upsertEvent("ProxyReason"),
	})
	require.Equal(t, steps{Activities: 2, Memos: 2, Attributes: 1}, create)
	require.Equal(t, steps{Activities: 1, Memos: 1, Attributes: 2}, remove)
}

func TestCompareSteps_RejectsDifferentBaseline(t *testing.T) {
	t.Parallel()
	actual := steps{Activities: 2, Memos: 3, Attributes: 3}
	require.NoError(t, compareSteps("create", actual, actual))
	for name, baseline := range map[string]steps{
		"missing activity": {1, 3, 3}, "extra memo": {2, 4, 3}, "missing attribute": {2, 3, 2},
	} {
		require.ErrorContains(t, compareSteps("create", actual, baseline), "update baseline.go", name)
	}
}

func TestParseProcesses(t *testing.T) {
	t.Parallel()
	got, err := parseProcesses("server=12,13 database=14")
	require.NoError(t, err)
	require.Equal(t, processes{cpuServer: {12, 13}, cpuDatabase: {14}}, got)
	none, err := parseProcesses("")
	require.NoError(t, err)
	require.Empty(t, none)
	for _, bad := range []string{"12", "cache=1", "server=", "server=a"} {
		_, err := parseProcesses(bad)
		require.ErrorContains(t, err, EnvProcesses, bad)
	}
}
