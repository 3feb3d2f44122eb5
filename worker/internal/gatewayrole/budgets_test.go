package gatewayrole

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/budget"
)

func TestCheckBudgets_LetsAWorkerComeBackFromACrashWithALostToken(t *testing.T) {
	t.Parallel()
	const list = "[{token: gone, bytes: 1GB, per: day}]"
	budgets, err := budget.Parse(list)
	require.NoError(t, err)
	require.ErrorContains(t, budgetNames{}.check(budgets, nil), "api.tokensFile")
	require.NoError(t, budgetNames{}.check(budgets, budgets))
}
