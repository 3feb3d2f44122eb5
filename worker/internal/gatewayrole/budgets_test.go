package gatewayrole

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
)

func TestCheckBudgets_AcceptsALostTokenOnlyIfItsBudgetIsInForce(t *testing.T) {
	t.Parallel()
	const list = "[{token: gone, bytes: 1GB, per: day}]"
	budgets, err := budget.Parse(list)
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	require.NoError(t, os.WriteFile(path, []byte("tokens: []"), 0o600))
	tokens, err := access.Open(path, nil, nil)
	require.NoError(t, err)
	names := budgetNames{tokens: tokens}
	require.ErrorContains(t, names.check(budgets, nil), "api.tokensFile")
	require.NoError(t, names.check(budgets, subjectsOf(budgets)))
	require.ErrorContains(t, budgetNames{}.check(budgets, subjectsOf(budgets)), "api.tokensFile is not set")
}
