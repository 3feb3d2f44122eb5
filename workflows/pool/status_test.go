package pool

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestWithoutCauses_LeavesThePublishedPoolAlone(t *testing.T) {
	t.Parallel()
	poolWith := func(cause string) v1.Pool {
		return v1.Pool{Status: v1.PoolStatus{Spread: []v1.SpreadStatus{{Reason: v1.ReasonCreateFailed, Cause: cause}}}}
	}
	p := poolWith(v1.ReasonQuotaExceeded)
	require.Equal(t, poolWith(""), withoutLaterFields(p))
	require.Equal(t, poolWith(v1.ReasonQuotaExceeded), p)
}
