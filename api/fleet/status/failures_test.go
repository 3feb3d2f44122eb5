package status_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// summariesBesideStall returns the problems of a Pool of one that counts readyReplicas, is stalled, and has a member.
func summariesBesideStall(readyReplicas int, member v1.ProxyStatus) (summaries []string) {
	pool := v1.Pool{
		Metadata: v1.Metadata{Namespace: "default", Name: "shop"},
		Status: v1.PoolStatus{
			Phase: v1.PoolStalled, DesiredReplicas: 1, ReadyReplicas: readyReplicas,
			Conditions: []v1.Condition{{Type: v1.ConditionStalled, Status: v1.ConditionTrue, Reason: v1.ReasonTransientError}},
			Spread:     []v1.SpreadStatus{{Reason: v1.ReasonTransientError}},
		},
	}
	proxy := v1.Proxy{
		Metadata: v1.Metadata{Namespace: "default", Name: "shop-a", Pool: "shop"},
		Spec:     v1.ProxySpec{Provider: "gcp", Port: 3128},
		Status:   member,
	}
	in := status.Input{Now: time.Unix(1e9, 0), Pools: []v1.Pool{pool}, Proxies: []*v1.Proxy{&proxy}}
	for _, problem := range status.Of(in).Problems {
		summaries = append(summaries, problem.Summary)
	}
	return summaries
}

func TestStall_EndsOnceTheListingHasTheMissingMembers(t *testing.T) {
	t.Parallel()
	ready := v1.ProxyStatus{Phase: v1.PhaseRunning, ProviderID: "a", IP: "192.0.2.1", Healthy: new(true)}
	require.Empty(t, summariesBesideStall(0, ready))
	require.Equal(t, []string{"Pool shop has 1 of 1 members ready, but cannot replace them"},
		summariesBesideStall(1, ready), "it is the rollout that cannot proceed")
}

func TestStall_DoesNotHideAMembersFailedDelete(t *testing.T) {
	t.Parallel()
	summaries := summariesBesideStall(0, v1.ProxyStatus{
		Phase:      v1.PhaseReplacing,
		Conditions: []v1.Condition{{Type: v1.ConditionProvisioned, Status: v1.ConditionFalse, Reason: v1.ReasonReplacing}},
		Failure:    &v1.Failure{Operation: v1.FailedDelete, Reason: v1.ReasonTransientError},
	})
	require.Contains(t, summaries,
		"Proxy shop-a of pool shop cannot be replaced on gcp, because its instance cannot be deleted")
}

func TestStrandedMembers_AreOneProblemThatQuotesTheBackend(t *testing.T) {
	t.Parallel()
	pool := v1.Pool{
		Metadata: v1.Metadata{Namespace: "default", Name: "shop"},
		Status: v1.PoolStatus{Conditions: []v1.Condition{
			{Type: v1.ConditionMembersStranded, Status: v1.ConditionTrue, Reason: v1.ReasonDeletesFailing},
		}},
	}
	member := v1.Proxy{
		Metadata: v1.Metadata{Namespace: "default", Name: "shop-a", Pool: "shop"},
		Status: v1.ProxyStatus{
			Phase:      v1.PhaseDeleting,
			Conditions: []v1.Condition{{Type: v1.ConditionDeleting, Status: v1.ConditionTrue, Reason: v1.ReasonInProgress}},
			Failure:    &v1.Failure{Operation: v1.FailedDelete, Reason: v1.ReasonTransientError, Message: "INTERNAL_ERROR"},
		},
	}

	in := status.Input{Now: time.Unix(1e9, 0), Pools: []v1.Pool{pool}, Proxies: []*v1.Proxy{&member}}
	problems := status.Of(in).Problems
	require.Len(t, problems, 1)
	require.Contains(t, problems[0].Cause, "INTERNAL_ERROR")
}
