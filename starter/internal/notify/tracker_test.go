package notify

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestTracker_AnnouncesWhatLastsOnceAndItsEnd(t *testing.T) {
	t.Parallel()
	pool := func(severity v1.Severity, proxy, summary string) v1.FleetProblem {
		return v1.FleetProblem{
			Severity: severity, Kind: v1.ProblemPoolFailing, Pool: "default/shop", Proxy: proxy, Summary: summary,
		}
	}
	named := map[rune]v1.FleetProblem{
		'a': pool(v1.SeverityWarning, "", "has 1 of 9 ready"),
		'b': pool(v1.SeverityWarning, "", "has 2 of 9 ready"),
		'C': pool(v1.SeverityCritical, "", "has 0 of 9 ready"),
		's': pool(v1.SeverityWarning, "", "is stalled"),
		'm': pool(v1.SeverityWarning, "default/shop-m", "shop-m fails"),
		'n': pool(v1.SeverityWarning, "default/shop-n", "shop-n fails"),
		'x': {Kind: v1.ProblemSitePaused, Site: "x", Summary: "x is paused"},
		'y': {Kind: v1.ProblemSitePaused, Site: "y", Summary: "y is paused"},
		'*': {Kind: v1.ProblemSitePaused, Key: "SitePaused/*", Summary: "more are paused"},
		'S': {Severity: v1.SeverityCritical, Pool: "default/shop", Key: "stalled", Summary: "is stalled"},
		'p': {Kind: v1.ProblemInvalidEdit, Key: "InvalidEdit/pool", Summary: "pool.yaml"},
		't': {Kind: v1.ProblemInvalidEdit, Key: "InvalidEdit/tokens", Summary: "tokens.yaml"},
		'g': {Kind: v1.ProblemPoolStarting, Pool: "default/shop", Summary: "is starting"},
		'l': {Kind: v1.ProblemLeftInFleet, Summary: "is left"},
		'e': {Kind: v1.ProblemExitFailing, Proxy: "default/shop-m", Summary: "is ejected"},
		'E': {Severity: v1.SeverityCritical, Kind: v1.ProblemExitFailing, Proxy: "default/shop-m", Summary: "are ejected"},
	}
	// Each word is the problems of one minute. "-" has none, and "?" is an incomplete list.
	for minutes, want := range map[string]string{
		"a a - - -":         "",
		"a b a b a - -":     "2 +has 1 of 9 ready; 6 -has 1 of 9 ready",
		"g g g g - -":       "",
		"C C C g g g - -":   "2 +has 0 of 9 ready; 7 -has 0 of 9 ready",
		"a a - a a":         "3 +has 1 of 9 ready",
		"a s C - -":         "2 +has 0 of 9 ready; 4 -has 0 of 9 ready",
		"a a a C C C a a a": "2 +has 1 of 9 ready; 5 +has 0 of 9 ready",
		"a a a s a s a":     "2 +has 1 of 9 ready",
		"a a a s s s":       "2 +has 1 of 9 ready",
		"a a a C a C a C":   "2 +has 1 of 9 ready",
		"C C C a a a":       "2 +has 0 of 9 ready",
		"Ca Ca Ca - -":      "2 +has 0 of 9 ready; 4 -has 0 of 9 ready",
		"C C C S S S - -":   "2 +has 0 of 9 ready; 5 +is stalled; 7 -has 0 of 9 ready; 7 -is stalled",
		"E E E C C - -":     "2 +are ejected; 6 -are ejected",
		"E E E a a":         "2 +are ejected; 4 -are ejected",
		"e e e m m - -":     "2 +is ejected; 6 -is ejected",
		"e e e n n":         "2 +is ejected; 4 -is ejected",
		"x x x * * x":       "2 +x is paused",
		"l l l p p l":       "2 +is left",
		"pt pt pt t t - -":  "2 +pool.yaml; 2 +tokens.yaml; 4 -pool.yaml; 6 -tokens.yaml",
		"m m m n n n":       "2 +shop-m fails",
		"x x x ? ? ? x":     "2 +x is paused",
		"x xy xy y y":       "2 +x is paused; 3 +y is paused; 4 -x is paused",
		"x x x - - x x x":   "2 +x is paused; 4 -x is paused; 7 +x is paused",
	} {
		var tracker Tracker
		var got []string
		for minute, word := range strings.Fields(minutes) {
			var problems []v1.FleetProblem
			for _, name := range strings.Trim(word, "-?") {
				problems = append(problems, named[name])
			}
			now := time.Unix(60*int64(minute), 0)
			for _, e := range tracker.Update(problems, word != "?", now, Delays{Begin: 2 * time.Minute, End: time.Minute}) {
				got = append(got, fmt.Sprint(minute, map[bool]string{false: " +", true: " -"}[e.Ended], e.Summary))
			}
		}
		require.Equal(t, want, strings.Join(got, "; "), minutes)
	}
}

func TestTracker_FollowsTheEditsOfAFileAtOnce(t *testing.T) {
	t.Parallel()
	var tracker Tracker
	update := func(problems ...v1.FleetProblem) []Event {
		problems = append(problems, v1.FleetProblem{Kind: v1.ProblemListFailing, Key: status.DownloadKey})
		return tracker.Update(problems, false, time.Unix(1, 0), Delays{Begin: time.Hour, End: time.Hour, FilesAtOnce: true})
	}
	waiting := status.NeedsRestart([]string{"api.port"}, "Restart.")
	first := status.InvalidEdit("settings file", "line 1")
	second := status.InvalidEdit("settings file", "line 2")
	require.Equal(t, []Event{{FleetProblem: waiting}}, update(waiting))
	require.Equal(t, []Event{{FleetProblem: first}}, update(first), "the restart is still needed")
	require.Empty(t, update(first))
	require.Equal(t, []Event{{FleetProblem: second}}, update(second))
	require.Equal(t, []Event{{FleetProblem: second, Ended: true}}, update(waiting))
}
