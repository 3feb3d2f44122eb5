package realserver

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/operatorservice/v1"

	"github.com/egressfleet/egressfleet/api/fleet"
)

// Each call of the operator API for search attributes leaks a connection in a server with an SQL store.
func TestAttributeKeeper_CallsOperatorServiceOnlyToRepair(t *testing.T) {
	fx := newFixture(t, fastTiming())
	namespace := fx.newNamespace()
	var calls atomic.Int64
	c := dialWithHook(t, namespace, nil, func(method string, _ any, call func() error) error {
		if strings.Contains(method, "operatorservice") {
			calls.Add(1)
		}
		return call()
	})
	keeper := fleet.NewAttributeKeeper(fleet.New(c, "mine"), namespace, slog.New(slog.DiscardHandler))
	requireSettles := func() {
		t.Helper()
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			calls.Store(0)
			require.NoError(c, keeper.Repair(t.Context()))
			require.Zero(c, calls.Load())
		}, waitFor, tick)
	}
	requireSettles()

	operator := fx.temporal.OperatorService()
	_, err := operator.RemoveSearchAttributes(t.Context(), &operatorservice.RemoveSearchAttributesRequest{
		Namespace: namespace, SearchAttributes: []string{"ProxyPhase"},
	})
	require.NoError(t, err)
	requireSettles()

	list, err := operator.ListSearchAttributes(t.Context(), &operatorservice.ListSearchAttributesRequest{
		Namespace: namespace,
	})
	require.NoError(t, err)
	require.Contains(t, list.GetCustomAttributes(), "ProxyPhase")
}

func TestAttributeKeeper_ReportsTypeChangedBetweenChecks(t *testing.T) {
	fx := newFixture(t, fastTiming())
	namespace := fx.newNamespace()
	keeper := fleet.NewAttributeKeeper(fleet.New(fx.temporal, "mine"), namespace, slog.New(slog.DiscardHandler))
	require.EventuallyWithT(t, func(c *assert.CollectT) { // the new namespace takes time to propagate
		require.NoError(c, fleet.New(fx.temporal, "mine").EnsureSearchAttributes(t.Context(), namespace))
	}, waitFor, tick)
	require.NoError(t, keeper.Repair(t.Context()))

	operator := fx.temporal.OperatorService()
	_, err := operator.RemoveSearchAttributes(t.Context(), &operatorservice.RemoveSearchAttributesRequest{
		Namespace: namespace, SearchAttributes: []string{"ProxyPhase"},
	})
	require.NoError(t, err)
	_, err = operator.AddSearchAttributes(t.Context(), &operatorservice.AddSearchAttributesRequest{
		Namespace:        namespace,
		SearchAttributes: map[string]enums.IndexedValueType{"ProxyPhase": enums.INDEXED_VALUE_TYPE_INT},
	})
	require.NoError(t, err)

	for range 2 { // the error lasts as long as its cause
		require.ErrorContains(t, keeper.Repair(t.Context()), "has type Int, but must be Keyword")
	}
}
