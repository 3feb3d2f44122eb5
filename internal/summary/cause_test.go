package summary_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
)

// stalledPool lacks its only member. An entry of it has failed late, with that cause.
func stalledPool(reason, cause string) v1.Pool {
	return v1.Pool{
		Spec: v1.PoolSpec{Replicas: new(1)},
		Status: v1.PoolStatus{
			Phase:      v1.PoolStalled,
			Conditions: []v1.Condition{{Type: v1.ConditionStalled, Status: v1.ConditionTrue, Reason: reason}},
			Spread:     []v1.SpreadStatus{{Reason: v1.ReasonCreateFailed, Cause: cause}},
		},
	}
}

func TestCause_KeepsStuckDeletingBesideTheDeletesError(t *testing.T) {
	t.Parallel()
	cause, _ := summary.Cause(v1.ProxyStatus{
		Conditions: []v1.Condition{
			{Type: v1.ConditionDeleting, Status: v1.ConditionTrue, Reason: v1.ReasonStuckDeleting, Message: "overdue"},
		},
		Failure: &v1.Failure{Operation: v1.FailedDelete, Reason: v1.ReasonTransientError, Message: "denied"},
	})
	require.Equal(t, v1.ReasonStuckDeleting, cause.Reason)
	require.Equal(t, "denied; overdue", cause.Message)
}

func TestPoolReason_HasTheCauseOnlyInPlaceOfCreateFailed(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ reason, cause, want string }{
		{v1.ReasonCreateFailed, v1.ReasonQuotaExceeded, v1.ReasonQuotaExceeded},
		{v1.ReasonCreateFailed, "", v1.ReasonCreateFailed},
		{v1.ReasonSecretUnreadable, v1.ReasonQuotaExceeded, v1.ReasonSecretUnreadable},
	} {
		require.Equal(t, tc.want, summary.PoolReason(stalledPool(tc.reason, tc.cause)))
	}
}

func TestBootOf_AwaitsAStalledPoolOnlyIfItsErrorMayPass(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		reason, cause string
		awaited       bool
	}{
		{v1.ReasonCreateFailed, v1.ReasonQuotaExceeded, true},
		{v1.ReasonTransientError, "", true},
		{v1.ReasonCreateFailed, v1.ReasonPermanentError, false},
		{v1.ReasonQuotaExceeded, "", false},
	} {
		pool := stalledPool(tc.reason, tc.cause)
		require.Equal(t, tc.awaited, summary.BootOf([]*v1.Pool{&pool}, nil, nil, time.Time{}).Awaited, tc)
	}
}
