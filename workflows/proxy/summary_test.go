package proxy

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/instance"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

func failedLate(message string) State {
	failure := &v1.Failure{Operation: v1.FailedCreate, Message: message}
	return State{Known: instance.Snapshot{CreateFailed: true}, Status: v1.ProxyStatus{Failure: failure}}
}

func TestWithCause_SaysWhatHasHappenedToTheInstance(t *testing.T) {
	t.Parallel()
	preempted := instance.Snapshot{State: providers.StateStopped, Reason: "preempted by <Google>"}
	hung := v1.ProxyStatus{Failure: &v1.Failure{Operation: v1.FailedRun, Message: "node lost"}}
	for _, tc := range []struct {
		state State
		want  string
	}{
		{State{Known: instance.Snapshot{State: providers.StateRunning, Reason: "RUNNING"}}, "step"},
		{State{Known: preempted}, "step; the instance has stopped: `preempted by <Google>`"},
		{State{Known: preempted, AskedAt: time.Unix(1, 0)}, "step"},
		{State{Known: preempted, Deleting: true}, "step"},
		{State{Status: hung}, "step; the instance has stopped: `node lost`"},
		{failedLate("no CPUS"), "step; the create failed late: `no CPUS`"},
	} {
		require.Equal(t, tc.want, tc.state.withCause("step"))
	}
}

func TestWithCause_StaysWithinTemporalsLimit(t *testing.T) {
	t.Parallel()
	for _, letter := range []string{"a", "<", "`", "\x1b", "語"} {
		encoded, err := json.Marshal(failedLate(strings.Repeat(letter, 1024)).withCause(intervalSecret.summary(v1.ProxyStatus{})))
		require.NoError(t, err)
		require.Less(t, len(encoded), 250, letter)
		require.Greater(t, len(encoded), 150, letter)
	}
}

func TestDetails_KeepABackendsMessageAsText(t *testing.T) {
	t.Parallel()
	p := v1.Proxy{Status: v1.ProxyStatus{Conditions: []v1.Condition{{Message: "grant a/*/b/* to <ACCOUNT>"}}}}
	require.Contains(t, details(p), "`grant a/*/b/* to <ACCOUNT>`")
}
