package realserver

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/namespace/v1"
	"go.temporal.io/api/operatorservice/v1"
	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

const phaseAttribute = "ProxyPhase"

type keeperFixture struct {
	*fixture
	keeper   *fleet.AttributeKeeper
	warnings output.Log
	// otherCalls counts the keeper's calls besides DescribeNamespace. Those of the operator API leak a connection in a
	// server with an SQL store.
	otherCalls atomic.Int64
	// hidesColumns leaves the namespace's description empty. A server with Elasticsearch names no columns either.
	hidesColumns atomic.Bool
}

// newKeeperFixture returns a keeper that has checked a namespace of its own once.
func newKeeperFixture(t *testing.T) *keeperFixture {
	fx := &keeperFixture{fixture: newFixture(t, fastTiming())}
	fx.isolate()
	c := dialWithHook(t, fx.namespace, nil, func(method string, _ any, call func() error) error {
		switch {
		case !strings.HasSuffix(method, "/DescribeNamespace"):
			fx.otherCalls.Add(1)
		case fx.hidesColumns.Load():
			return nil
		}
		return call()
	})
	log := slog.New(slog.NewTextHandler(&fx.warnings, nil))
	fx.keeper = fleet.NewAttributeKeeper(fleet.New(c, "test", fleet.WithTaskQueue(fx.queue)), fx.namespace, log)
	require.NoError(t, fx.keeper.Repair(t.Context()))
	return fx
}

func (fx *keeperFixture) removePhase() {
	fx.t.Helper()
	request := &operatorservice.RemoveSearchAttributesRequest{
		Namespace: fx.namespace, SearchAttributes: []string{phaseAttribute},
	}
	_, err := fx.temporal.OperatorService().RemoveSearchAttributes(fx.t.Context(), request)
	require.NoError(fx.t, err)
}

func (fx *keeperFixture) addAttribute(name string, kind enums.IndexedValueType) {
	fx.t.Helper()
	request := &operatorservice.AddSearchAttributesRequest{
		Namespace: fx.namespace, SearchAttributes: map[string]enums.IndexedValueType{name: kind},
	}
	_, err := fx.temporal.OperatorService().AddSearchAttributes(fx.t.Context(), request)
	require.NoError(fx.t, err)
}

// phaseColumn returns the column of ProxyPhase, or "".
func (fx *keeperFixture) phaseColumn() string {
	fx.t.Helper()
	request := &workflowservice.DescribeNamespaceRequest{Namespace: fx.namespace}
	description, err := fx.temporal.WorkflowService().DescribeNamespace(fx.t.Context(), request)
	require.NoError(fx.t, err)
	for column, name := range description.GetConfig().GetCustomSearchAttributeAliases() {
		if name == phaseAttribute {
			return column
		}
	}
	return ""
}

// awaitQuietCheck repeats the check until it only reads the namespace's description.
func (fx *keeperFixture) awaitQuietCheck() {
	fx.t.Helper()
	require.EventuallyWithT(fx.t, func(c *assert.CollectT) {
		fx.otherCalls.Store(0)
		require.NoError(c, fx.keeper.Repair(fx.t.Context()))
		require.Zero(c, fx.otherCalls.Load())
	}, waitFor, tick)
}

func TestAttributeKeeper_OnlyReadsDescriptionUnlessItRepairs(t *testing.T) {
	fx := newKeeperFixture(t)
	fx.awaitQuietCheck()
	fx.addAttribute("Theirs", enums.INDEXED_VALUE_TYPE_KEYWORD)
	fx.awaitQuietCheck()
	require.Empty(t, fx.warnings.String())

	fx.removePhase()
	fx.awaitQuietCheck()
	require.NotEmpty(t, fx.phaseColumn())
	require.Contains(t, fx.warnings.String(), "a search attribute is missing")
}

func TestAttributeKeeper_RepairsStoreWithoutColumns(t *testing.T) {
	fx := newKeeperFixture(t)
	fx.hidesColumns.Store(true)
	require.NoError(t, fx.keeper.Repair(t.Context()))

	fx.removePhase()
	require.NoError(t, fx.keeper.Repair(t.Context()))
	require.NotEmpty(t, fx.phaseColumn())
}

func TestAttributeKeeper_ReportsWrongTypeUntilItIsRemoved(t *testing.T) {
	fx := newKeeperFixture(t)
	fx.removePhase()
	fx.addAttribute(phaseAttribute, enums.INDEXED_VALUE_TYPE_INT)

	require.ErrorContains(t, fx.keeper.Repair(t.Context()), "has type Int, but must be Keyword")
	fx.otherCalls.Store(0)
	require.ErrorContains(t, fx.keeper.Repair(t.Context()), "has type Int, but must be Keyword")
	require.Zero(t, fx.otherCalls.Load())
	require.Empty(t, fx.warnings.String(), "no attribute is missing")

	fx.removePhase()
	fx.awaitQuietCheck()
	require.NotEmpty(t, fx.phaseColumn())
}

func TestAttributeKeeper_RenewsProxiesWhenAttributeMovesBetweenChecks(t *testing.T) {
	fx := newKeeperFixture(t)
	fx.startWorker()
	fx.apply("apply", spec)
	fx.awaitRunning()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		request := &workflowservice.CountWorkflowExecutionsRequest{Query: phaseAttribute + " = 'Running'"}
		listed, err := fx.temporal.CountWorkflow(t.Context(), request)
		require.NoError(c, err)
		require.EqualValues(c, 1, listed.GetCount())
	}, waitFor, tick)
	first := fx.runID()

	// The server picks any free column, so another attribute has to take the old one.
	oldColumn := fx.phaseColumn()
	fx.removePhase()
	_, err := fx.temporal.WorkflowService().UpdateNamespace(t.Context(), &workflowservice.UpdateNamespaceRequest{
		Namespace: fx.namespace,
		Config:    &namespace.NamespaceConfig{CustomSearchAttributeAliases: map[string]string{oldColumn: "Theirs"}},
	})
	require.NoError(t, err)
	fx.addAttribute(phaseAttribute, enums.INDEXED_VALUE_TYPE_KEYWORD)

	fx.awaitQuietCheck()
	require.Contains(t, fx.warnings.String(), "removed and registered again")
	require.Eventually(t, func() bool { return fx.runID() != first }, waitFor, tick)
}
