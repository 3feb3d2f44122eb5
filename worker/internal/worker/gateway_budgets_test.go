package worker_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/worker/internal/worker"
)

func budgetOf(t *testing.T, subject string) []budget.Budget {
	t.Helper()
	budgets, err := budget.Parse("[{" + subject + ", bytes: 1GB, per: day}]")
	require.NoError(t, err)
	return budgets
}

func TestGatewayRole_RefusesABudgetThatCannotWork(t *testing.T) {
	t.Parallel()
	standalone := func(cfg *config.Config) {
		cfg.Installation = ""
		cfg.Gateway.UpstreamsFile = upstreamsFile(t)
	}
	withTokens := func(cfg *config.Config) { cfg.API.TokensFile = scopeTokensFile(t) }
	withProviders := func(cfg *config.Config) { cfg.ProvidersFile = tempFile(t, "providers: [{name: aws, type: aws}]") }
	for _, c := range []struct {
		subject string
		prepare func(*config.Config)
		want    string
	}{
		{"provider: static", standalone, "set gateway.stateDir"},
		{"provider: list", standalone, `budget 1: there is no provider "list"; use one of static (the upstream list)`},
		{"provider: static", withTokens, "this gateway has none"},
		{"provider: awz", withProviders, "use one of aws"},
		{"token: shop", withProviders, "api.tokensFile is not set"},
		{"token: a-secret", withTokens, "its token is not in api.tokensFile"},
	} {
		cfg := gatewayConfig(t)
		c.prepare(&cfg)
		cfg.Gateway.Budgets = budgetOf(t, c.subject)
		err := worker.Run(t.Context(), cfg, worker.Options{Log: new(output.Log), Environment: emptyEnv()})
		require.ErrorContains(t, err, c.want)
		require.NotContains(t, err.Error(), "a-secret")
	}
}

func TestGatewayRole_AcceptsAProvidersBudgetWithoutAProvidersFile(t *testing.T) {
	t.Parallel()
	cfg := gatewayConfig(t)
	cfg.Gateway.Budgets = budgetOf(t, "provider: aws")
	require.Contains(t, runGateway(t, cfg).String(), "the gateway is listening")
}

func TestGatewayRole_NeverReadsADamagedFileOfUsageAsZero(t *testing.T) {
	t.Parallel()
	cfg := gatewayConfig(t)
	cfg.Installation = ""
	cfg.Gateway.UpstreamsFile = upstreamsFile(t)
	cfg.Gateway.StateDir = t.TempDir()
	cfg.Gateway.Budgets = budgetOf(t, "provider: static")
	file := filepath.Join(cfg.Gateway.StateDir, "budgets.json")
	require.NoError(t, os.WriteFile(file, []byte("damaged"), 0o600))
	runGateway(t, cfg)
	proxy := "http://" + cfg.Gateway.Address()
	require.Equal(t, http.StatusServiceUnavailable, proxyStatus(t, proxy, nil))

	require.NoError(t, os.Remove(file))
	fleettest.Eventually(t, func() bool { return proxyStatus(t, proxy, nil) == http.StatusOK })
}

func TestMain_ReportsABudgetThatHasLostItsToken(t *testing.T) {
	t.Parallel()
	tokensFile := scopeTokensFile(t)
	settingsFile := filepath.Join(t.TempDir(), "worker.yaml")
	write := func(token, size string) {
		text := fmt.Sprintf("api: {tokensFile: %s}\ngateway:\n  budgets: [{token: %s, bytes: %s, per: day}]\n",
			tokensFile, token, size)
		require.NoError(t, os.WriteFile(settingsFile, []byte(text), 0o600))
	}
	write("gateway", "1GB")
	_, log := startGatewayProcess(t, "--config", settingsFile, "--gateway-state-dir", t.TempDir())
	waitFor := func(report string) {
		t.Helper()
		fleettest.Eventually(t, func() bool { return strings.Contains(log.String(), report) }, log)
	}

	write("gatewy", "1GB")
	waitFor("the previous ones stay: gateway.budgets: budget 1: its token is not in api.tokensFile")

	tokens, err := os.ReadFile(tokensFile)
	require.NoError(t, err)
	renamed := strings.Replace(string(tokens), "name: gateway", "name: renamed", 1)
	require.NoError(t, os.WriteFile(tokensFile, []byte(renamed), 0o600))
	waitFor("the budget of gateway limits renamed instead")

	write("gateway", "2GB")
	waitFor("applied the edited settings: gateway.budgets")
}

func TestCheck_PrintsWarningsAndSucceeds(t *testing.T) {
	t.Parallel()
	var stderr strings.Builder
	cmd := worker.NewCommand(nil)
	cmd.SetErr(&stderr)
	cmd.SetArgs([]string{
		"check", "--role=gateway", "--gateway-upstreams-file", upstreamsFile(t), "--gateway-sites=[{match: any}]",
	})
	require.NoError(t, cmd.ExecuteContext(t.Context()))
	require.Contains(t, stderr.String(), "warning: gateway.sites: match: any covers only")
}

func TestCheck_RefusesABudgetThatWouldStopTheStart(t *testing.T) {
	t.Parallel()
	check := func(subject string, args ...string) error {
		cmd := worker.NewCommand(nil)
		cmd.SetArgs(append(args, "check", "--role=gateway", "--gateway-upstreams-file", upstreamsFile(t),
			"--api-tokens-file", scopeTokensFile(t), "--gateway-budgets=[{"+subject+", bytes: 1GB, per: day}]"))
		return cmd.ExecuteContext(t.Context())
	}
	stateDir := "--gateway-state-dir=" + t.TempDir()
	require.NoError(t, check("provider: static", stateDir))
	require.ErrorContains(t, check("provider: static"), "set gateway.stateDir")
	require.ErrorContains(t, check("token: shpo", stateDir), "its token is not in api.tokensFile")
}
