package proxy

import (
	"fmt"
	"slices"
	"time"

	"go.temporal.io/api/common/v1"
	"go.temporal.io/sdk/converter"
)

// changedAt returns the next ProxyChanged value. It never goes backwards, even if the clocks of
// Temporal's hosts disagree.
func changedAt(now, started, last time.Time) time.Time {
	return slices.MaxFunc([]time.Time{now, started, last}, time.Time.Compare)
}

// LastChange reports whether an incremental listing can follow a run, which needs the run to maintain
// ProxyChanged, and returns that attribute. A value before the run's start was inherited from the previous
// run.
func LastChange(started time.Time, fields *common.SearchAttributes) (changed time.Time, maintained bool) {
	payload, ok := fields.GetIndexedFields()[attrChanged.GetName()]
	if !ok || converter.GetDefaultDataConverter().FromPayload(payload, &changed) != nil || changed.Before(started) {
		return time.Time{}, false
	}
	return changed, true
}

// The following functions return Visibility query conditions. Use one per query, so that the
// store can use an index.

// ChangedSince matches runs that published after t.
func ChangedSince(t time.Time) string { return laterThan(attrChanged.GetName(), t) }

// StartedSince matches runs that started after t, which may not have published yet.
func StartedSince(t time.Time) string { return laterThan("StartTime", t) }

// StartedUntil matches runs that started at or before t.
func StartedUntil(t time.Time) string { return fmt.Sprintf("StartTime <= '%s'", queryTime(t)) }

// ClosedSince matches runs that closed after t.
func ClosedSince(t time.Time) string { return laterThan("CloseTime", t) }

func laterThan(name string, t time.Time) string { return fmt.Sprintf("%s > '%s'", name, queryTime(t)) }

func queryTime(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }
