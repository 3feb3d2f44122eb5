package proxy

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/mock"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/temporal"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestChangedAt_NeverGoesBackwards(t *testing.T) {
	t.Parallel()
	at := func(s int) time.Time { return time.Date(2026, 11, 30, 12, 0, s, 0, time.UTC) }
	for name, tc := range map[string]struct{ now, started, last, want time.Time }{
		"first publish":          {at(5), at(4), time.Time{}, at(5)},
		"later publish":          {at(9), at(4), at(5), at(9)},
		"clock behind the start": {at(3), at(4), time.Time{}, at(4)},
		"clock went backwards":   {at(7), at(4), at(9), at(9)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, tc.want, changedAt(tc.now, tc.started, tc.last))
		})
	}
}

func TestFollowed_IgnoresInheritedTime(t *testing.T) {
	t.Parallel()
	started := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		value any // nil: none
		want  bool
	}{
		"none":            {nil, false},
		"inherited":       {started.Add(-time.Nanosecond), false},
		"at its start":    {started, true},
		"later":           {started.Add(time.Hour), true},
		"other time zone": {started.In(time.FixedZone("CET", 3600)), true},
		"not a time":      {"yesterday", false},
		"unset":           {(*time.Time)(nil), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fields := &common.SearchAttributes{IndexedFields: map[string]*common.Payload{}}
			if tc.value != nil {
				payload, err := converter.GetDefaultDataConverter().ToPayload(tc.value)
				require.NoError(t, err)
				fields.IndexedFields["ProxyChanged"] = payload
			}
			changed, followed := LastChange(started, fields)
			require.Equal(t, tc.want, followed)
			require.Equal(t, !tc.want, changed.IsZero())
		})
	}
	_, followed := LastChange(started, nil)
	require.False(t, followed)
}

// recordUpserts collects the ProxyChanged values and counts the memo upserts.
func (f *fixture) recordUpserts() (times *[]time.Time, memos *int) {
	times, memos = new([]time.Time), new(int)
	f.OnUpsertMemo(mock.Anything).Run(func(mock.Arguments) { *memos++ }).Return(nil)
	f.OnUpsertTypedSearchAttributes(mock.Anything).Run(func(args mock.Arguments) {
		all, ok := args.Get(0).(temporal.SearchAttributes)
		require.True(f.t, ok)
		if at, set := all.GetTime(attrChanged); set {
			*times = append(*times, at)
		}
	}).Return(nil)
	return times, memos
}

func TestPublish_TimestampsEveryMemo(t *testing.T) {
	f := newFixture(t)
	times, memos := f.recordUpserts()
	f.at(time.Hour, func() { f.update(UpdateHold, "hold", HoldInput{Reason: "why"}) })
	f.at(2*time.Hour, func() { f.update(UpdateHold, "more", HoldInput{Reason: "new reason"}) }) // changes only the memo
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
	require.NotZero(t, *memos)
	require.Len(t, *times, *memos)
	require.IsNonDecreasing(t, nanos(*times))
	require.Greater(t, (*times)[len(*times)-1].Sub((*times)[0]), 2*time.Hour)
}

func nanos(times []time.Time) (all []int64) {
	for _, at := range times {
		all = append(all, at.UnixNano())
	}
	return all
}

func TestPublish_TimestampsUnchangedRun(t *testing.T) {
	f := newFixture(t)
	times, memos := f.recordUpserts()
	state := State{Spec: f.spec, Generation: 1, Deleting: true}
	e := entity{uid: testUID, namespace: "default", name: "a", state: state}
	raw, err := json.Marshal(e.proxy())
	require.NoError(t, err)
	state.Published = v1.Digest(raw)
	f.ExecuteWorkflow(WorkflowType, Input{UID: testUID, State: &state})
	require.NoError(t, f.GetWorkflowError())
	require.NotEmpty(t, *times)
	require.Less(t, *memos, len(*times), "the inherited memo must not be written again")
}
