package status

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestBackendProblem_DoesNotCallEveryRefusalAMissingPermission(t *testing.T) {
	t.Parallel()
	const message = "Project example-proj has billing disabled"
	problem := Input{}.backendProblem("gcp", []v1.ProviderTarget{{Target: "p", Reason: "Forbidden", Message: message}})
	require.Equal(t, "Provider gcp refuses access", problem.Summary)
	require.Contains(t, problem.Cause, message)
	require.Contains(t, problem.Next, "billing")
}
