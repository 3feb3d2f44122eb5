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
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

// flood returns more bans and cases than a state holds, from the namespace "busy".
func flood(at time.Time) []feedbackmsg.Report {
	reports := reportsFor(5000, "", v1.ReportBanned, at)
	for i := range reports {
		reports[i].Namespace, reports[i].Name = "busy", fmt.Sprint(i/10)
	}
	return reports
}

func TestState_FloodKeepsOtherNamespaces(t *testing.T) {
	t.Parallel()
	// Every report has the same egress IP, as behind a NAT gateway.
	ours := report("a", "shop.example", v1.ReportBanned, epoch)
	theirs := ours
	theirs.Namespace = "busy"
	for name, reports := range map[string][]feedbackmsg.Report{
		"one reporter": {ours}, "reported first": {ours, theirs}, "reported last": {theirs, ours},
	} {
		raw, err := json.Marshal(stateWith(epoch, reports...))
		require.NoError(t, err)
		var s State
		require.NoError(t, json.Unmarshal(raw, &s))
		later := epoch.Add(time.Minute)
		s.applyAndPrune(later, feedbackmsg.Batch{Policy: policy, Reports: flood(later)})
		assert.NotEmpty(t, s.Bans["shop.example"], name)
		assert.NotEmpty(t, s.Reports["default/a"], name)
		assert.Greater(t, len(s.Bans), 1700, "one namespace may use the free space")
		assert.EqualValues(t, 5001-len(s.Bans), s.Dropped)
	}
}

func TestState_FloodKeepsReleasedBans(t *testing.T) {
	t.Parallel()
	var s State
	released := fmt.Appendf(nil, `{"bans":{"shop.example":{"203.0.113.7":%d}}}`, epoch.Unix()+1)
	require.NoError(t, json.Unmarshal(released, &s))
	s.applyAndPrune(epoch, feedbackmsg.Batch{Policy: policy, Reports: flood(epoch)})
	require.NotEmpty(t, s.Bans["shop.example"])
}

func TestRun_SharesCandidatesFromVersionFair(t *testing.T) {
	t.Parallel()
	for _, version := range []workflow.Version{versionFirst, versionFair} {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			s := newTestEnv(t)
			s.OnGetVersion(changeRun, versionFirst, versionNewest).Return(version)
			s.signalAfter(time.Second, append(flood(epoch)[:600], reportsFor(3, "a", v1.ReportBanned, epoch)...)...)
			require.Error(t, s.runUntil(2*time.Second))
			require.Len(t, s.capacityCalls[0].Instances, maxCandidates)
			require.Equal(t, version == versionFair, slices.Contains(s.capacityCalls[0].Instances, reported("a")))
		})
	}
}

func TestState_OlderRunsEvictOldestCase(t *testing.T) {
	t.Parallel()
	s := stateWith(epoch, report("a", "shop.example", v1.ReportBanned, epoch))
	s.pooledCases = true
	later := epoch.Add(time.Minute)
	s.applyAndPrune(later, feedbackmsg.Batch{Policy: policy, Reports: flood(later)})
	require.Empty(t, s.Reports["default/a"], "replay depends on it")
	require.NotEmpty(t, s.Bans["shop.example"])
}

func TestState_SessionFloodStaysWithinItsShare(t *testing.T) {
	t.Parallel()
	s := stateWith(epoch, report("a", "shop.example", v1.ReportBanned, epoch))
	later := epoch.Add(time.Minute)
	bans := []feedbackmsg.Ban{{Owner: "token:quiet", Domain: "quiet.example", Key: "a@1", At: epoch}}
	for i := range 5000 {
		bans = append(bans, feedbackmsg.Ban{
			Owner: "token:busy", Domain: "busy.example", Key: fmt.Sprintf("%016d@%d", i, later.UnixNano()), At: later,
		})
	}
	s.applyAndPrune(later, feedbackmsg.Batch{Policy: policy, Bans: bans})
	require.Len(t, s.Bans, 3)
	raw, err := json.Marshal(State{Bans: s.Bans, Reporters: s.Reporters})
	require.NoError(t, err)
	require.Less(t, len(raw), maxBansBytes)
}
