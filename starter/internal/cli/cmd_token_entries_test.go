package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/tokens"
)

func TestToken_ListsAndDeletesWithoutShowingSecrets(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(envTokensFile, "")
	token := func(args string) (string, int) {
		out, errOut, code := run(t.Context(), nil, "", strings.Fields("token "+args)...)
		return out + errOut, code
	}
	out, code := token("list")
	require.Equal(t, exitUsage, code)
	require.Contains(t, out, "tokens.yaml does not exist")

	token("create admin --scope admin --file tokens.yaml")
	secret, _ := token("create job --scope read,gateway -n shop -l team=a --no-shared-secrets --requests-per-second 2")
	secret = strings.TrimSpace(secret)
	out, _ = token("list")
	require.Equal(t, "NAME   SCOPES        NAMESPACES  LABELS  SHARED-SECRETS  RATE     SITES\n"+
		"admin  admin         (all)       (all)   (all)           default  (all)\n"+
		"job    read,gateway  shop        team=a  (none)          2/s      (all)\n", out)
	for _, args := range []string{"list -o json", "list -o yaml", "list -o wide", "delete " + secret, secret} {
		out, _ = token(args)
		require.NotContains(t, out, secret)
		require.NotContains(t, out, tokens.Hash(secret))
	}
	_, code = token("delete missing")
	require.Equal(t, exitFailure, code)
	_, code = token("delete job -n shop")
	require.Equal(t, exitUsage, code)

	out, _ = token("delete job")
	require.Equal(t,
		"deleted job from tokens.yaml; running workers that read this file apply that within two seconds\n", out)
	names, _ := token("list -o name")
	require.Equal(t, "token/admin\n", names)
	out, code = token("delete " + names)
	require.Zero(t, code)
	require.Contains(t, out, "refuse every client")
	out, _ = token("list -o json")
	require.JSONEq(t, `{"items": []}`, out)
}

func TestToken_CreatesAndListsSites(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(envTokensFile, "tokens.yaml")
	create := func(sites string) (string, int) {
		_, errOut, code := run(t.Context(), nil, "", "token", "create", "job", "--scope", "gateway", "--site", sites)
		return errOut, code
	}
	for sites, want := range map[string]string{
		"": "--site is empty", "https://shop.example": "--site: ", "*.shop.example": "includes its subdomains",
		"co.uk": "public suffix",
	} {
		errOut, code := create(sites)
		require.NotZero(t, code, sites)
		require.Contains(t, errOut, want)
	}
	errOut, code := create("shop.example, 2001:db8::1")
	require.Zero(t, code, errOut)
	out, _, _ := run(t.Context(), nil, "", "token", "list")
	require.Contains(t, out, "  shop.example,2001:db8::1\n")
}
