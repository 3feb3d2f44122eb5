package realserver

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/egressfleet/egressfleet/api/fleet"
)

// withoutOperator returns a client whose operator service calls fail, as on Temporal Cloud.
func withoutOperator(t *testing.T, namespace string, code codes.Code) *fleet.Client {
	t.Helper()
	c := dialWithHook(t, namespace, nil, func(method string, _ any, call func() error) error {
		if strings.Contains(method, "operatorservice") {
			return status.Error(code, "operator service disabled")
		}
		return call()
	})
	return fleet.New(c, "mine")
}

func TestEnsureSearchAttributes_WorksWithoutOperatorService(t *testing.T) {
	fx := newFixture(t, fastTiming())
	namespace := fx.newNamespace()
	cloud := withoutOperator(t, namespace, codes.Unimplemented)
	require.Eventually(t, func() bool {
		err := cloud.EnsureSearchAttributes(t.Context(), namespace)
		require.Error(t, err, "the attributes do not exist yet")
		// A new namespace takes time to propagate.
		return strings.Contains(err.Error(), "operator service disabled") && strings.Contains(err.Error(),
			"temporal operator search-attribute create --namespace "+namespace+" --name ProxyPhase --type Keyword")
	}, waitFor, tick)
	require.ErrorContains(t, cloud.EnsureSearchAttributes(t.Context(), namespace),
		"tcld namespace search-attributes add --namespace "+namespace+" --search-attribute ProxyPhase=Keyword")

	require.Eventually(t, func() bool { return fx.EnsureSearchAttributes(t.Context(), namespace) == nil }, waitFor, tick)
	for _, code := range []codes.Code{codes.Unimplemented, codes.PermissionDenied} {
		cloud := withoutOperator(t, namespace, code)
		require.Eventually(t, func() bool {
			return cloud.EnsureSearchAttributes(t.Context(), namespace) == nil
		}, waitFor, tick)
	}
}
