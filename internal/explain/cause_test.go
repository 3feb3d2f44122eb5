package explain_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
)

func TestOfPool_AdvisesOnALateFailureAsOnAnImmediateOne(t *testing.T) {
	t.Parallel()
	for _, reason := range []string{v1.ReasonQuotaExceeded, v1.ReasonPermanentError, v1.ReasonTransientError} {
		withCause := func(s *scene) { s.Status.Spread[0].Cause = reason }
		require.Equal(t,
			nextSteps(gcpFails(reason), stalledBy(reason)),
			nextSteps(gcpFails(v1.ReasonCreateFailed), stalledBy(v1.ReasonCreateFailed), withCause))
	}
}

func TestPoolFaults_PromiseNoServiceIfNoMemberIsListed(t *testing.T) {
	t.Parallel()
	s := scene{Pool: v1.Pool{Status: v1.PoolStatus{DesiredReplicas: 1, Replicas: 1, ReadyReplicas: 1}}}
	stalledBy(v1.ReasonQuotaExceeded)(&s)
	require.NotContains(t, explain.PoolFaults(s.Pool, nil, noon)[0].Fix, "Ready members keep serving")
}
