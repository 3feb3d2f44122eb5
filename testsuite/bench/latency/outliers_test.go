package latency

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"google.golang.org/protobuf/types/known/timestamppb"
)

func TestPrintEvents_StartsAtPrecedingEvent(t *testing.T) {
	t.Parallel()
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	var events []*history.HistoryEvent
	for n, at := range []time.Duration{-time.Hour, -time.Second, 20 * time.Millisecond, 2100 * time.Millisecond} {
		events = append(events, &history.HistoryEvent{
			EventId: int64(n + 1), EventTime: timestamppb.New(start.Add(at)),
			EventType: enums.EVENT_TYPE_WORKFLOW_TASK_SCHEDULED,
		})
	}
	var out strings.Builder
	printEvents(&out, events, start)
	require.Equal(t, "   -1.000s    2 WorkflowTaskScheduled\n"+
		"   +0.020s    3 WorkflowTaskScheduled\n   +2.100s    4 WorkflowTaskScheduled\n", out.String())
}
