package fleet

import (
	"context"
	"errors"
	"fmt"

	"go.temporal.io/api/enums/v1"

	"github.com/egressfleet/egressfleet/api/fleet/visibility"
)

// maxPauses bounds the calls of Pauses after a batch operation has paused a whole fleet.
const maxPauses = 5

// Pause is a workflow or an activity that an operator has paused in Temporal.
type Pause struct {
	WorkflowID string
	// ActivityID and ActivityType are empty if the whole workflow is paused.
	ActivityID, ActivityType string
}

// Pauses returns the first few pauses in the workflows of c's task queue. It is eventually consistent.
func Pauses(ctx context.Context, c *Client) (pauses []Pause, _ error) {
	query := fmt.Sprintf("TemporalPauseInfo IS NOT NULL AND %s AND %s", c.onOwnQueue(), visibility.NotClosed)
	for info, err := range c.reader.Scan(ctx, query) {
		if err != nil {
			return nil, err
		}
		// The search attribute can outlast the pause, and lacks the activity's ID.
		d, err := c.describeOpen(ctx, info.GetExecution().GetWorkflowId())
		if err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
		pauses = append(pauses, pausesIn(d)...)
		if len(pauses) >= maxPauses {
			break
		}
	}
	return pauses, nil
}

func pausesIn(d *description) (pauses []Pause) {
	info := d.GetWorkflowExecutionInfo()
	id := info.GetExecution().GetWorkflowId()
	if info.GetStatus() == enums.WORKFLOW_EXECUTION_STATUS_PAUSED {
		return []Pause{{WorkflowID: id}}
	}
	for _, a := range d.GetPendingActivities() {
		isAbandoned := a.GetState() == enums.PENDING_ACTIVITY_STATE_CANCEL_REQUESTED
		if a.GetPaused() && !isAbandoned {
			pauses = append(pauses, Pause{id, a.GetActivityId(), a.GetActivityType().GetName()})
		}
	}
	return pauses
}
