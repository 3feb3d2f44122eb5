package feedback

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// flood returns more bans and cases than a state holds, from the namespace "busy".
func flood(at time.Time) []Report {
	reports := many(5000, "", v1.ReportBanned, at)
	for i := range reports {
		reports[i].Namespace, reports[i].Name = "busy", fmt.Sprint(i/10)
	}
	return reports
}

func TestState_FloodKeepsOtherNamespaces(t *testing.T) {
	t.Parallel()
	// Every report has the same egress IP, as behind a NAT gateway.
	ours := report("a", "shop.example", v1.ReportBanned, birth)
	theirs := ours
	theirs.Namespace = "busy"
	for name, reports := range map[string][]Report{
		"one reporter": {ours}, "reported first": {ours, theirs}, "reported last": {theirs, ours},
	} {
		raw, err := json.Marshal(heard(birth, reports...))
		require.NoError(t, err)
		var s State
		require.NoError(t, json.Unmarshal(raw, &s))
		later := birth.Add(time.Minute)
		s.absorb(later, Batch{policy, flood(later)})
		assert.NotEmpty(t, s.Bans["shop.example"], name)
		assert.NotEmpty(t, s.Cases["default/a"], name)
		assert.Greater(t, len(s.Bans), 1700, "one namespace may use the free space")
		assert.EqualValues(t, 5001-len(s.Bans), s.Dropped)
	}
}

func TestState_FloodKeepsReleasedBans(t *testing.T) {
	t.Parallel()
	var s State
	released := fmt.Appendf(nil, `{"bans":{"shop.example":{"203.0.113.7":%d}}}`, birth.Unix()+1)
	require.NoError(t, json.Unmarshal(released, &s))
	s.absorb(birth, Batch{policy, flood(birth)})
	require.NotEmpty(t, s.Bans["shop.example"])
}

func TestRun_SharesChargesFromVersionFair(t *testing.T) {
	t.Parallel()
	for _, version := range []workflow.Version{versionTidied, versionFair} {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			s := newScene(t)
			s.OnGetVersion(changeRun, versionFirst, versionNewest).Return(version)
			s.hears(time.Second, append(flood(birth)[:600], many(3, "a", v1.ReportBanned, birth)...)...)
			require.Error(t, s.runs(2*time.Second))
			require.Len(t, s.looks[0].Accused, chargesAtOnce)
			require.Equal(t, version == versionFair, slices.Contains(s.looks[0].Accused, accused("a")))
		})
	}
}

func TestState_OlderRunsEvictOldestCase(t *testing.T) {
	t.Parallel()
	s := heard(birth, report("a", "shop.example", v1.ReportBanned, birth))
	s.pooledCases = true
	later := birth.Add(time.Minute)
	s.absorb(later, Batch{policy, flood(later)})
	require.Empty(t, s.Cases["default/a"], "replay depends on it")
	require.NotEmpty(t, s.Bans["shop.example"])
}
