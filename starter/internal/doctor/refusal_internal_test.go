package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestFixFor_DoesNotCallEveryRefusalAMissingPermission(t *testing.T) {
	t.Parallel()
	require.Regexp(t, "billing.*locked.*permission", fixFor(providers.ReasonForbidden, "the guide"))
}

func TestExplains_LockedAccountIsReportedOnce(t *testing.T) {
	t.Parallel()
	diagnosed := failed("credentials", `the account has the status "locked": unpaid`, "ask the cloud's support")
	checked := providers.TargetStatus{Target: "team", Reason: providers.ReasonForbidden, Message: "the account is locked"}
	require.True(t, explains(diagnosed, checked))
}
