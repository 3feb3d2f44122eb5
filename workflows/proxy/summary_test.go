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

func TestWithCause_SaysWhatHasHappenedToTheInstance(t *testing.T) {
	t.Parallel()
	preempted := instance.Snapshot{State: providers.StateStopped, Reason: "preempted by <Google>"}
	hung := v1.ProxyStatus{Failure: &v1.Failure{Operation: v1.FailedRun, Message: "node lost"}}
	refused := v1.ProxyStatus{Failure: &v1.Failure{Operation: v1.FailedCreate, Reason: v1.ReasonQuotaExceeded}}
	for _, tc := range []struct {
		state State
		want  string
	}{
		{State{LastObserved: instance.Snapshot{State: providers.StateRunning, Reason: "RUNNING"}}, "step"},
		{State{LastObserved: preempted}, "step; the instance has stopped: `preempted by <Google>`"},
		{State{LastObserved: preempted, DeleteAcceptedAt: time.Unix(1, 0)}, "step"},
		{State{LastObserved: preempted, Deleting: true}, "step"},
		{State{Status: hung}, "step; the instance has stopped: `node lost`"},
		{State{Status: refused}, "step"},
		{
			State{Status: refused, LastObserved: instance.Snapshot{CreateFailed: true}},
			"step; the create failed late (QuotaExceeded)",
		},
	} {
		require.Equal(t, tc.want, tc.state.withCause("step"))
	}
}

func TestWithCause_StaysWithinTemporalsLimit(t *testing.T) {
	t.Parallel()
	for _, letter := range []string{"a", "<", "`", "\x1b", "語"} {
		s := State{LastObserved: instance.Snapshot{State: providers.StateStopped, Reason: strings.Repeat(letter, 1024)}}
		encoded, err := json.Marshal(s.withCause(intervalSecret.summary(s.Status)))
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
