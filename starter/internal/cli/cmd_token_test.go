package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
)

func grantOf(t *testing.T, file, output string) *access.Grant {
	t.Helper()
	loaded, err := access.Open(file, nil, nil)
	require.NoError(t, err)
	grant := loaded.Find(strings.TrimSuffix(output, "\n"))
	require.NotNil(t, grant, "the output is the token and nothing else")
	return grant
}

func TestTokenCreate_AppliesEveryRestriction(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "new.yaml")
	out, errOut, code := run(t.Context(), nil, "", "-n", "shop", "token", "create", "job", "--file", file,
		"--scope", "Read,gateway", "--scope", "write", "-n", "news", "-l", "!gold", "-l", "team in (a,b)",
		"--shared-secret", "squid/conf", "--requests-per-second", "0.5")
	require.Zero(t, code, errOut)
	require.Contains(t, errOut, "created "+file)
	require.NotContains(t, errOut, strings.TrimSpace(out))
	g := grantOf(t, file, out)
	require.True(t, g.May(access.ScopeWrite) && g.May(access.ScopeGateway) && g.Enters("shop") && g.Enters("news"))
	require.False(t, g.May(access.ScopeAdmin) || g.Enters("default") || g.MayUseSharedSecret("squid", "other"))
	require.Equal(t, "!gold,team in (a,b)", g.Labels())
	require.Zero(t, g.Take(noon))
	require.NotZero(t, g.Take(noon))

	out, errOut, _ = run(t.Context(), nil, "", "token", "create", "b", "--file", file, "--scope=write",
		"--no-shared-secrets")
	require.Empty(t, errOut)
	require.False(t, grantOf(t, file, out).MayUseSharedSecret("squid", "conf"))
}

func TestTokenCreate_FindsTheFile(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(envTokensFile, "")
	create := []string{"token", "create", "job", "--scope", "read"}
	_, errOut, code := run(t.Context(), nil, "", create...)
	require.Equal(t, exitUsage, code)
	require.Contains(t, errOut, "--file")
	require.NoFileExists(t, "tokens.yaml")

	require.NoError(t, os.WriteFile("tokens.yaml", nil, 0o600))
	out, _, _ := run(t.Context(), nil, "", create...)
	require.False(t, grantOf(t, "tokens.yaml", out).Restricted())

	t.Setenv("EGRESSFLEET_API_TOKENS_FILE", "other.yaml")
	out, _, _ = run(t.Context(), nil, "", create...)
	grantOf(t, "other.yaml", out)
}

func TestTokenCreate_RefusesBadFlags(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	for args, want := range map[string]string{
		"job":                                      "--scope is required",
		"job --scope=root":                         `--scope: "root" is not a scope`,
		"Job --scope=read":                         `"Job" is not a DNS label`,
		"job --scope=read --namespace=":            "--namespace is empty",
		"job --scope=read --labels=":               "--labels is empty",
		"job --scope=read --labels==":              "is not a label selector",
		"job --scope=read --shared-secret=":        "--shared-secret is empty",
		"job --scope=read --requests-per-second=0": "must be positive",
		"job --scope=read --shared-secret=a/b --no-shared-secrets": "cannot be combined",
	} {
		out, errOut, code := run(t.Context(), nil, "", append(strings.Fields("token create "+args), "--file", file)...)
		require.Equal(t, exitUsage, code, args)
		require.Contains(t, errOut, want)
		require.Empty(t, out)
		require.NoFileExists(t, file)
	}
}

func TestTokenHash(t *testing.T) {
	t.Parallel()
	for _, input := range []string{"abc", "abc\n", "abc\r\n"} {
		out, _, _ := run(t.Context(), nil, input, "token", "hash")
		// The first example of FIPS 180-2.
		require.Equal(t, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad\n", out)
	}
	for input, args := range map[string]string{"\n": "", "s3cret\ns3cret": "", "abc": "s3cret"} {
		out, errOut, code := run(t.Context(), nil, input, strings.Fields("token hash "+args)...)
		require.Equal(t, exitUsage, code)
		require.NotContains(t, out+errOut, "s3cret")
	}
}
