package worker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/supervision"
)

func TestCheckBudgets_LetsAWorkerComeBackFromACrashWithALostToken(t *testing.T) {
	t.Parallel()
	const list = "[{token: gone, bytes: 1GB, per: day}]"
	budgets, err := budget.Parse(list)
	require.NoError(t, err)
	supervisor := new(supervision.Supervisor)
	p := &process{opts: Options{Sources: config.Sources{File: "worker.yaml"}, Supervisor: supervisor}}
	require.ErrorContains(t, p.checkBudgets(budgets), "api.tokensFile")

	supervisor.Start.Edited = []byte("installation: test\nroles: [gateway]\ngateway: {budgets: " + list + "}")
	require.NoError(t, p.checkBudgets(budgets))
}
