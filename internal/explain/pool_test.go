package explain_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/certpin"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

func newPool(phase v1.PoolPhase, kind, reason string) v1.Pool {
	return v1.Pool{
		Metadata: v1.Metadata{Namespace: "crawl", Name: "shop", Generation: 1},
		Status: v1.PoolStatus{
			Phase: phase, ObservedGeneration: 1, DesiredReplicas: 3, Replicas: 3, ReadyReplicas: 2, UpdatedReplicas: 1,
			Conditions: []v1.Condition{{Type: kind, Status: v1.ConditionTrue, Reason: reason, Message: "error text"}},
		},
	}
}

func TestOfPool_GivesEveryReasonANextStep(t *testing.T) {
	t.Parallel()
	kinds := map[string]string{}
	for kind, texts := range explain.PoolReasonTexts() {
		for reason := range texts {
			kinds[reason] = kind
		}
	}
	check := func(kind, reason string) {
		e := explain.OfPool(newPool(v1.PoolStalled, kind, reason), nil, noon)
		require.Len(t, e.Why, 1, "%s has no sentence in pool_reasons.go", reason)
		require.Contains(t, e.Why[0], reason)
		require.Len(t, e.Next, 1, reason)
		require.NotRegexp(t, "POOL|does not know", render("", e))
	}
	reasons := constantsIn(t, "pool_status.go", "Reason")
	require.Len(t, kinds, len(reasons))
	for _, reason := range reasons {
		check(kinds[reason], reason)
	}
	for reason := range explain.ReasonTexts()[v1.ConditionProvisioned] {
		check(v1.ConditionStalled, reason)
		check(v1.ConditionSpreadDegraded, reason)
	}
	for _, reason := range []string{v1.ReasonMembersNotReady, v1.ReasonMembersUnhealthy, v1.ReasonMembersUnstable} {
		check(v1.ConditionSpreadDegraded, reason)
	}
	check(v1.ConditionDeleting, v1.ReasonInProgress)
	for _, phase := range v1.PoolPhases() {
		require.NotContains(t, explain.OfPool(newPool(phase, "", ""), nil, noon).Now[0], "does not know")
	}
}

func TestOfPool_PointsToFailingMember(t *testing.T) {
	t.Parallel()
	p := newPool(v1.PoolStalled, v1.ConditionStalled, v1.ReasonQuotaExceeded)
	p.Status.Spread = []v1.SpreadStatus{{Provider: "gcp", Reason: v1.ReasonQuotaExceeded, RetryAt: noon.Add(time.Minute)}}
	members := []v1.Proxy{
		typicalProxy(v1.ConditionDeleting, v1.ReasonDraining), typicalProxy(v1.ConditionProvisioned, v1.ReasonQuotaExceeded),
	}
	require.Equal(t, explain.Explanation{
		Now: []string{
			"Pool crawl/shop is Stalled: it cannot get the members that it needs.", "Members: 2 of 3 ready, 2 outdated.",
		},
		Why: []string{"Members cannot get a working instance (QuotaExceeded). Details: “error text”."},
		Next: []string{
			"If a quota is used up, raise it. If the machine type is sold out, wait. " +
				"In both cases, another provider or placement in spec.spread also helps. Ready members keep serving.",
			"It tries one new member on gcp in 60 seconds, at 2026-01-31 12:01:00 UTC, at the earliest.",
			`Member a is Pending (QuotaExceeded); see "egressfleet explain a".`,
		},
	}, explain.OfPool(p, members, noon))
}

func TestOfPool_SaysThatMembersAreUnverified(t *testing.T) {
	t.Parallel()
	p := newPool(v1.PoolDegraded, v1.ConditionMembersUnverified, v1.ReasonProbesInconclusive)
	p.Status.Conditions = append(p.Status.Conditions,
		v1.Condition{Type: v1.ConditionAvailable, Status: v1.ConditionUnknown, Reason: v1.ReasonNoneVerified})
	e := explain.OfPool(p, nil, noon)
	require.Equal(t, "Pool crawl/shop is Degraded: the probes verify none of its members.", e.Now[0])
	require.Contains(t, e.Why[0], v1.ReasonProbesInconclusive)
	require.Contains(t, e.Next[0], "workers' network")
}

func TestOfPool_NamesCertificateProblems(t *testing.T) {
	t.Parallel()
	member := typicalProxy(v1.ConditionHealthy, v1.ReasonProxyTLSFailed)
	member.Status.AwaitingProbe = true
	rolling := newPool(v1.PoolProgressing, v1.ConditionProgressing, v1.ReasonRollingOut)
	require.Contains(t, explain.OfPool(rolling, []v1.Proxy{member}, noon).Next,
		`Member a is Running (ProxyTLSFailed); see "egressfleet explain a".`)

	expired := newPool(v1.PoolStalled, v1.ConditionStalled, v1.ReasonSecretUnreadable)
	_, err := certpin.Parse(certificates.New(t, -time.Hour).PEM, time.Now())
	expired.Status.Conditions[0].Message = err.Error()
	require.Contains(t, explain.OfPool(expired, nil, noon).Next[0], "egressfleet certificate create")
}

func TestOf_NamesPoolOfMember(t *testing.T) {
	t.Parallel()
	p := typicalProxy(v1.ConditionAdopted, v1.ReasonFromMarks)
	p.Metadata.Namespace, p.Metadata.Pool = "crawl", "shop"
	e := explain.Of(p, nil, noon)
	require.Contains(t, e.Now, `It is a member of pool shop; see "egressfleet explain pool shop -n crawl".`)
	require.Contains(t, strings.Join(e.Next, " "), "Apply its pool again")
}
