package status_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/status"
)

func TestPaused_NamesItsSubjectAndTheCommand(t *testing.T) {
	t.Parallel()
	activity := status.Paused("pool/default/shop", "7", "WatchMembers")
	require.Equal(t, "default/shop", activity.Pool)
	require.Contains(t, activity.Next, `"temporal activity unpause --workflow-id pool/default/shop --activity-id 7"`)

	workflow := status.Paused("proxy/default/a", "", "")
	require.Equal(t, "default/a", workflow.Proxy)
	require.Contains(t, workflow.Cause, "still billed")
	require.Contains(t, workflow.Next, `"temporal workflow unpause --workflow-id proxy/default/a"`)
}
