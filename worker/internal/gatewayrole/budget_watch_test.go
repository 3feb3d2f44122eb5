package gatewayrole

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

func TestBudgetWatch_HoldsARenamedSubjectToItsBudgetAfterAStart(t *testing.T) {
	t.Parallel()
	budgets, err := budget.Parse("[{token: old, bytes: 1MB, per: day}, {provider: old, bytes: 1MB, per: day}]")
	require.NoError(t, err)
	var memory reload.Memory
	// start gives the name to a token and to a provider. Beside them, there is the provider "other", and a new token.
	start := func(name string) *budget.Ledger {
		dir := t.TempDir()
		cfg := config.Config{Installation: "test", ProvidersFile: filepath.Join(dir, "providers.yaml")}
		text := fmt.Appendf(nil, "providers: [{name: %s, type: aws}, {name: other, type: aws}]", name)
		require.NoError(t, os.WriteFile(cfg.ProvidersFile, text, 0o600))
		text = fmt.Appendf(nil, "tokens: [{name: %s, scopes: gateway, sha256: %x}, {name: other, scopes: read, sha256: %x}]",
			name, sha256.Sum256([]byte("same")), sha256.Sum256([]byte(name)))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "tokens.yaml"), text, 0o600))
		tokens, err := access.Open(filepath.Join(dir, "tokens.yaml"), nil, nil)
		require.NoError(t, err)

		w := &budgetWatch{
			names:   budgetNames{cfg: cfg, tokens: tokens},
			ledger:  budget.NewLedger(budget.Options{Now: func() time.Time { return time.Unix(1e9, 0) }}),
			life:    lifecycle.New(slog.New(slog.DiscardHandler), nil),
			holders: holdersIn(memory),
		}
		require.NoError(t, w.checkAtStart(budgets))
		w.ledger.SetBudgets(budgets)
		w.review(t.Context())
		memory = reload.Memory{budgetsName: w.State().Record}
		return w.ledger
	}
	require.Empty(t, start("old").Report()[0].Error)
	for _, name := range []string{"new", "newer"} {
		ledger := start(name)
		ledger.Count(name, name, 2_000_000)
		require.NotNil(t, ledger.Refusal(usage.Subject{Token: name}))
		require.NotNil(t, ledger.Refusal(usage.Subject{Provider: name}))
		require.Nil(t, ledger.Refusal(usage.Subject{Token: "other"}))
		require.Nil(t, ledger.Refusal(usage.Subject{Provider: "other"}))
		for _, report := range ledger.Report() {
			require.Contains(t, report.Error, "it limits "+name+" instead")
			require.Contains(t, report.Error, "counts from zero")
		}
	}
}
