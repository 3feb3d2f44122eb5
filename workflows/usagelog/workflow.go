// Package usagelog implements the workflow that stores the usage of budgets, one per installation.
//
// The record is the history of the current run: its input, merged with its signals. Gateways read that history
// instead of sending a query, so that they can store and load the usage while no worker is running. The workflow
// only keeps the history short, by continuing as new with the merged record.
package usagelog

import (
	"time"

	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

// Names stored in Temporal. Changing one loses the record.
const (
	WorkflowType = "Usage"
	// SignalCounts carries a usage.Record.
	SignalCounts = "counts"

	idPrefix = "usage/"
)

const (
	// maxSignals keeps the history within the one page that gateways and workers keep reading.
	maxSignals = 60
	// maxRunAge lets an unused record expire, and moves it to the newest codec key.
	maxRunAge = 24 * time.Hour
	// keptDays covers the longest period of a budget, with a day to spare for clocks that differ.
	keptDays = 32
)

// WorkflowID returns the ID of an installation's record.
func WorkflowID(installation string) string { return idPrefix + installation }

// Input carries the record across continue-as-new. It is empty for the first run.
type Input struct {
	Record usage.Record `json:"record,omitempty"`
}

// Kept returns the counts of r that the workflow keeps at now.
func Kept(r usage.Record, now time.Time) usage.Record {
	return r.Since(usage.DayOf(now.AddDate(0, 0, -keptDays)))
}

// Run collects counts. It completes once all of them are too old for any budget.
func Run(ctx workflow.Context, in Input) error {
	workflow.SetCurrentDetails(ctx, "The bytes that count toward `gateway.budgets`. Leave it running: a gateway "+
		"without a disk reads them from here when it starts. `egressfleet status` shows the totals.")
	signals := workflow.GetSignalChannel(ctx, SignalCounts)
	options := workflow.AwaitOptions{
		Timeout: maxRunAge, TimerOptions: workflow.TimerOptions{Summary: "collect counts until the next run"},
	}
	_, err := workflow.AwaitWithOptions(ctx, options, func() bool { return signals.Len() >= maxSignals })
	if err != nil {
		return err
	}
	// After a worker outage there can be thousands of signals, so they are merged at once.
	records := []usage.Record{in.Record}
	for {
		var counts usage.Record
		if received := signals.ReceiveAsync(&counts); !received {
			break
		}
		records = append(records, counts)
	}
	record := Kept(usage.Merge(records...), workflow.Now(ctx))
	if len(record) == 0 {
		return nil
	}
	return workflow.NewContinueAsNewError(ctx, WorkflowType, Input{Record: record})
}
