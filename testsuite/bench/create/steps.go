package create

import (
	"fmt"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
)

// changeVersions is the search attribute that the SDK sets for GetVersion.
const changeVersions = "TemporalChangeVersion"

// steps counts the workflow operations that the server must persist.
type steps struct {
	Activities, Memos, Attributes int // completed activities, memo upserts and search attribute upserts
}

// stepsOf counts the steps before and after the delete update.
func stepsOf(events []*history.HistoryEvent) (create, remove steps) {
	updates, current := 0, &create
	for _, e := range events {
		switch e.GetEventType() { //nolint:exhaustive // other events are not steps
		case enums.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_ACCEPTED:
			if updates++; updates == 2 {
				current = &remove
			}
		case enums.EVENT_TYPE_ACTIVITY_TASK_COMPLETED:
			current.Activities++
		case enums.EVENT_TYPE_WORKFLOW_PROPERTIES_MODIFIED:
			current.Memos++
		case enums.EVENT_TYPE_UPSERT_WORKFLOW_SEARCH_ATTRIBUTES:
			fields := e.GetUpsertWorkflowSearchAttributesEventAttributes().GetSearchAttributes().GetIndexedFields()
			if _, sdk := fields[changeVersions]; !sdk {
				current.Attributes++
			}
		}
	}
	return create, remove
}

// compareSteps requires the baseline to do the same work as a proxy, or the ratio would mislead.
func compareSteps(kind string, actual, baseline steps) error {
	if actual == baseline {
		return nil
	}
	return fmt.Errorf("%s: the baseline has %+v but a proxy has %+v; update baseline.go", kind, baseline, actual)
}
