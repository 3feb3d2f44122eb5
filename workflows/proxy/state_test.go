package proxy

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// These hashes are stored on instances. Changing one would replace every instance on upgrade.
func TestSpecHash_Golden(t *testing.T) {
	t.Parallel()
	for want, s := range map[string]v1.ProxySpec{
		"v1:dbd604432527c9ea26869e4c2888244c": {Provider: "local", Port: 3128},
		"v1:afc270be51e4c2bcd41fe8a895bf9e75": {
			Provider: "gcp", Port: 8080, CloudInit: v1.CloudInit{Inline: "#cloud-config\n"},
			Placement: v1.Placement{Region: "r", Zone: "z", MachineType: "m", Image: "i"},
		},
	} {
		require.Equal(t, want, SpecHash(s, State{Spec: s}.userData()))
	}
}

func TestMadeFrom(t *testing.T) {
	t.Parallel()
	require.True(t, MatchesSpecHash(SpecHash(spec, ""), spec, ""))
	require.False(t, MatchesSpecHash(SpecHash(spec, ""), spec, "other"))
	require.False(t, MatchesSpecHash("", spec, ""), "empty hash")
	require.False(t, MatchesSpecHash("v0:1", spec, ""), "unknown version")
}

func TestState_UserDataIgnoresEncoding(t *testing.T) {
	t.Parallel()
	text := State{Spec: v1.ProxySpec{CloudInit: v1.CloudInit{Inline: "hello"}}}
	encoded := State{Spec: v1.ProxySpec{CloudInit: v1.CloudInit{InlineBase64: "aGVsbG8="}}}
	require.Equal(t, text.userData(), encoded.userData())
	require.Empty(t, State{}.userData())
}

func TestState_TimelineIsBounded(t *testing.T) {
	t.Parallel()
	var s State
	for range maxTimeline + 5 {
		s.addEvent(v1.Event{Detail: strings.Repeat("é", 1000)})
	}
	require.Len(t, s.Timeline, maxTimeline)
	require.LessOrEqual(t, len(s.Timeline[0].Detail), maxDetailLen+len("…"))
}

func TestTiming_Backoff(t *testing.T) {
	t.Parallel()
	timing := DefaultTiming()
	require.Equal(t, 30*time.Second, timing.backoff(intervalRetry, 0))
	require.Equal(t, 30*time.Second, timing.backoff(intervalRetry, 1))
	require.Equal(t, time.Minute, timing.backoff(intervalRetry, 2))
	require.Equal(t, 5*time.Minute, timing.backoff(intervalRetry, 9))
	require.Equal(t, 5*time.Minute, timing.backoff(intervalQuota, 9))
}

func TestState_AwaitsNewConfig(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		phase     v1.Phase
		condition string
		reason    string
		want      bool
	}{
		"blocked, whatever the reason": {v1.PhaseBlocked, v1.ConditionProvisioned, v1.ReasonForeignInstance, true},
		"blocked, no provider": {
			v1.PhaseBlocked, v1.ConditionProvisioned, v1.ReasonProviderNotConfigured, true,
		},
		"deleting without a provider":        {v1.PhaseDeleting, v1.ConditionDeleting, v1.ReasonProviderNotConfigured, true},
		"deleting against a permanent error": {v1.PhaseDeleting, v1.ConditionDeleting, v1.ReasonPermanentError, true},
		"deleting, out of quota":             {v1.PhaseDeleting, v1.ConditionDeleting, v1.ReasonQuotaExceeded, false},
		"deleting normally":                  {v1.PhaseDeleting, v1.ConditionDeleting, v1.ReasonInProgress, false},
		"running":                            {v1.PhaseRunning, v1.ConditionProvisioned, v1.ReasonCreated, false},
		"full":                               {v1.PhasePending, v1.ConditionProvisioned, v1.ReasonQuotaExceeded, false},
	} {
		s := State{Deleting: c.phase == v1.PhaseDeleting}
		s.Status.Phase = c.phase
		s.Status.SetCondition(noon, v1.Condition{Type: c.condition, Reason: c.reason})
		require.Equal(t, c.want, s.awaitsNewConfig(), name)
	}
}

func TestAwaitingConfigQuery(t *testing.T) {
	t.Parallel()
	all := "WorkflowType = 'Proxy' AND ExecutionStatus = 'Running' AND ProxyProvider = 'gcp' AND " +
		"(ProxyPhase = 'Blocked' OR (ProxyPhase = 'Deleting' AND ProxyReason IN ('ProviderNotConfigured', 'PermanentError')))"
	require.Equal(t, all, AwaitingConfigQuery("gcp"))
}
