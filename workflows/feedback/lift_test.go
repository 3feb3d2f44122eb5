package feedback

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

const liftedIP = "203.0.113.7"

func banBatch(domain string, at time.Time) feedbackmsg.Batch {
	return feedbackmsg.Batch{Policy: policy, Reports: []feedbackmsg.Report{{
		Provider: "gcp", Namespace: "default", Name: "a", EgressIP: liftedIP, Domain: domain, Kind: v1.ReportBanned, At: at,
	}}}
}

func liftBatch(domain, key string, at time.Time) feedbackmsg.Batch {
	return feedbackmsg.Batch{Policy: policy, Lifts: []feedbackmsg.Lift{{
		Domain: domain, Key: key, At: at, Through: at.Add(policy.BanFor).Unix(), Proxies: []string{"default/a"},
	}}}
}

func TestLift_OverridesOnlyEarlierReports(t *testing.T) {
	t.Parallel()
	at := epoch.Add(500 * time.Millisecond)
	lift, older := liftBatch("c.test", liftedIP, at), banBatch("c.test", epoch)
	sameSecond, newer := banBatch("c.test", at.Add(time.Millisecond)), banBatch("c.test", at.Add(time.Second))
	for name, c := range map[string]struct {
		batches        []feedbackmsg.Batch
		oldRun         bool
		banned, counts bool
	}{
		"lifted":               {batches: []feedbackmsg.Batch{older, lift}},
		"older report is late": {batches: []feedbackmsg.Batch{lift, older}},
		"newer report":         {batches: []feedbackmsg.Batch{older, lift, sameSecond}, banned: true, counts: true},
		"lift is late":         {batches: []feedbackmsg.Batch{older, newer, lift}, banned: true, counts: true},
		"lift is repeated":     {batches: []feedbackmsg.Batch{lift, sameSecond, lift}, banned: true, counts: true},
		"old run":              {batches: []feedbackmsg.Batch{older, lift}, oldRun: true, counts: true},
		"old run, late report": {batches: []feedbackmsg.Batch{lift, older}, oldRun: true, counts: true},
	} {
		s, now := State{liftsKeepCases: c.oldRun}, epoch.Add(time.Minute)
		for _, b := range append([]feedbackmsg.Batch{banBatch("a.test", epoch), banBatch("b.test", epoch)}, c.batches...) {
			s.applyAndPrune(now, b)
		}
		require.Equal(t, c.banned, s.Bans["c.test"] != nil, name)
		require.Equal(t, c.counts, len(s.candidates(now)) == 1, name)
		require.Contains(t, s.Bans, "a.test", name)
	}
}

func TestLift_SharesTheBoundOfBansAndExpires(t *testing.T) {
	t.Parallel()
	var s State
	for i := range 5000 {
		domain := fmt.Sprintf("site-%d.test", i)
		s.apply(epoch, liftBatch(domain, "203.0.113.8", epoch.Add(time.Duration(i))))
		s.apply(epoch, banBatch(domain, epoch))
	}
	s.prune(epoch)
	text, err := json.Marshal(State{Bans: s.Bans, Lifts: s.Lifts, Reporters: s.Reporters})
	require.NoError(t, err)
	require.Less(t, len(text), maxBansBytes)
	require.Contains(t, s.Lifts, "site-4999.test")
	s.prune(epoch.Add(policy.BanFor + time.Second))
	require.Empty(t, s.Lifts)
}
