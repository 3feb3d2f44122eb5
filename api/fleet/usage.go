package fleet

import (
	"context"
	"errors"
	"fmt"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/workflows/usagelog"
)

var errUndecodable = errors.New("cannot decode")

// StoreUsage adds counts to the installation's record. It is idempotent and needs no worker.
// Errors: ErrUnavailable.
func (c *Client) StoreUsage(ctx context.Context, counts usage.Record) error {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	id := usagelog.WorkflowID(c.installation)
	err := temporalerr.Translate(c.temporal.SignalWorkflow(ctx, id, "", usagelog.SignalCounts, counts))
	if !errors.Is(err, ErrNotFound) {
		return err
	}
	// A new run hides the closed one, so it must start with that one's counts. If they cannot be decoded, closing the
	// run was the operator's way to get rid of them.
	earlier, err := c.Usage(ctx)
	if err != nil && !errors.Is(err, errUndecodable) {
		return err
	}
	options := client.StartWorkflowOptions{ID: id, TaskQueue: c.taskQueue, StaticSummary: "the usage of budgets"}
	_, err = c.temporal.SignalWithStartWorkflow(
		ctx, id, usagelog.SignalCounts, counts, options, usagelog.WorkflowType, usagelog.Input{Record: earlier})
	return temporalerr.Translate(err)
}

// Usage returns the installation's record, which is empty if nothing was ever stored. It needs no worker, and fails
// if any part of the record cannot be decoded. Counts never fall, so those of a closed run still hold.
func (c *Client) Usage(ctx context.Context) (usage.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	id := usagelog.WorkflowID(c.installation)
	events := c.temporal.GetWorkflowHistory(ctx, id, "", false, enums.HISTORY_EVENT_FILTER_TYPE_ALL_EVENT)
	var records []usage.Record
	for events.HasNext() {
		event, err := events.Next()
		err = temporalerr.Translate(err)
		if errors.Is(err, ErrNotFound) && len(records) == 0 {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		record, err := c.usageIn(event)
		if err != nil {
			return nil, fmt.Errorf("%w event %d of the workflow %s: %w", errUndecodable, event.GetEventId(), id, err)
		}
		records = append(records, record)
	}
	return usage.Merge(records...), nil
}

func (c *Client) usageIn(event *history.HistoryEvent) (usage.Record, error) {
	if started := event.GetWorkflowExecutionStartedEventAttributes(); started != nil {
		var in usagelog.Input
		err := c.reader.Converter.FromPayloads(started.GetInput(), &in)
		return in.Record, err
	}
	signal := event.GetWorkflowExecutionSignaledEventAttributes()
	if signal.GetSignalName() != usagelog.SignalCounts {
		return nil, nil
	}
	var counts usage.Record
	err := c.reader.Converter.FromPayloads(signal.GetInput(), &counts)
	return counts, err
}
