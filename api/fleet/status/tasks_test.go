package status_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestFailingTasks_KeepsItsKeyAsMoreWorkflowsFail(t *testing.T) {
	t.Parallel()
	one := status.FailingTasks(status.Nondeterminism, []string{"pool/default/a"})
	require.Equal(t, "The workflow pool/default/a is stuck", one.Summary)
	require.Equal(t, v1.SeverityWarning, one.Severity)

	two := status.FailingTasks(status.Nondeterminism, []string{"pool/default/a", "proxy/default/b"})
	require.Equal(t, "At least 2 workflows are stuck", two.Summary)
	require.Contains(t, two.Cause, "pool/default/a, proxy/default/b")
	require.Equal(t, one.Key, two.Key)

	require.Equal(t, v1.SeverityCritical, status.FailingTasks(status.NoSearchAttribute, []string{"a"}).Severity)
}
