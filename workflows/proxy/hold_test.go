package proxy

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

func TestHold_Expires(t *testing.T) {
	f := newFixture(t)
	f.at(time.Minute, func() { f.update(UpdateHold, "hold", HoldInput{Reason: "banned by example.com", For: "1h"}) })
	f.at(59*time.Minute, func() {
		require.True(t, f.status().Held)
		c := f.condition(v1.ConditionHeld)
		require.Equal(t, "HoldRequested", c.Reason)
		require.Contains(t, c.Message, "banned by example.com; until ")
	})
	f.at(62*time.Minute, func() {
		require.False(t, f.status().Held)
		require.Equal(t, 1, f.countEvents("Resumed"))
	})
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
	require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
}

func TestHold_ReplacesPreviousHold(t *testing.T) {
	for name, tc := range map[string]struct {
		second HoldInput
		held   bool // two hours later
	}{
		"indefinite":       {HoldInput{}, true},
		"longer":           {HoldInput{For: "24h"}, true},
		"shorter":          {HoldInput{For: "10m"}, false},
		"CamelCase reason": {HoldInput{Reason: "Banned"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.at(time.Minute, func() { f.update(UpdateHold, "first", HoldInput{For: "1h"}) })
			f.at(2*time.Minute, func() { f.update(UpdateHold, "second", tc.second) })
			f.at(2*time.Hour, func() {
				require.Equal(t, tc.held, f.status().Held)
				if tc.second.Reason != "" {
					require.Equal(t, tc.second.Reason, f.condition(v1.ConditionHeld).Reason)
				}
			})
			f.deleteAt(3 * time.Hour)
			f.runToEnd()
		})
	}
}

func TestResume_EndsHoldEarly(t *testing.T) {
	f := newFixture(t)
	f.at(time.Minute, func() { f.update(UpdateHold, "hold", HoldInput{For: "1h"}) })
	f.at(2*time.Minute, func() { f.update(UpdateResume, "resume", ReasonInput{}) })
	f.at(3*time.Minute, func() { require.False(t, f.status().Held) })
	f.at(2*time.Hour, func() { require.Equal(t, 1, f.countEvents("Resumed"), "the timer must be cancelled") })
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
}

func TestHold_SurvivesReplacement(t *testing.T) {
	f := newFixture(t)
	f.at(time.Minute, func() { f.update(UpdateHold, "hold", HoldInput{For: "1h"}) })
	f.at(30*time.Minute, func() { f.update(UpdateReplace, "replace", ReasonInput{}) })
	f.at(50*time.Minute, func() { require.True(t, f.status().Held) })
	f.at(70*time.Minute, func() { require.False(t, f.status().Held) })
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
}

func TestHold_RejectsInvalidDuration(t *testing.T) {
	for name, in := range map[string]HoldInput{
		"no duration": {For: "soon"}, "negative": {For: "-1h"}, "too short": {For: "10ms"}, "too long": {For: "8761h"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.at(time.Minute, func() { f.UpdateWorkflow(UpdateHold, "m", rejected(t, "for: "), in) })
			f.deleteAt(time.Hour)
			f.runToEnd()
		})
	}
}
