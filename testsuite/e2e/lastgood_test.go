package e2e

import (
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

func TestUp_StartsWithTheFaultsThatItRanWith(t *testing.T) {
	t.Parallel()
	f := fleettest.NewSupervised(t)
	printed, err := f.Command("egressfleet", "token", "create", "old", "--scope", "gateway").Output()
	require.NoError(t, err)
	revoked := strings.TrimSpace(string(printed))
	f.Start()
	site := testsite.Hello(t).Plain
	// An edit while the fleet runs must be remembered too.
	f.EditSettings("  port: 8888", "  port: 8888\n  budgets: [{token: old, bytes: 1GB, per: day}]", "applied the edited")
	f.ExpectOutput("limits nothing", func() { f.CLI("token", "delete", "old") })
	require.Contains(t, f.Up.Log.String(), "The budget of token old")
	f.CLI("restart")
	f.EditSettings("  port: 8888", "  port: 8888\n  maxHeaderBytes: 2048", "applied the edited settings")

	statusWith := func(token, cookie string) int {
		proxy, err := url.Parse(f.PoolURL(token))
		require.NoError(t, err)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, site.URL, nil)
		require.NoError(t, err)
		req.Header.Set("Cookie", cookie)
		resp, err := (&http.Transport{Proxy: http.ProxyURL(proxy), DisableKeepAlives: true}).RoundTrip(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		return resp.StatusCode
	}
	startWith := func(fault func(), problems ...string) {
		t.Helper()
		f.Stop()
		fault()
		f.Start()
		require.Contains(t, fleettest.FetchSite(t, f.PoolURL(f.Read("token")), site), "hello")
		require.Equal(t, http.StatusProxyAuthRequired, statusWith(revoked, ""))
		require.Equal(t, http.StatusRequestHeaderFieldsTooLarge, statusWith(f.Read("token"), strings.Repeat("x", 9000)))
		for _, problem := range problems {
			fleettest.Eventually(t, func() bool { return strings.Contains(f.CLIFails("status"), problem) }, problem)
		}
	}
	startWith(func() {
		for _, file := range []string{"egressfleet.yaml", "providers.yaml", "tokens.yaml"} {
			f.Write(file, f.Read(file)+"\ntypo: [")
		}
	}, "edited settings file", "edited providers file", "edited tokens file", "budget of")
	startWith(func() {
		f.Edit("egressfleet.yaml", "\ntypo: [", "")
		f.Edit("egressfleet.yaml", "tokens.yaml", "tokns.yaml")
	}, "The start has failed", "tokns.yaml")
	startWith(func() {
		f.Edit("providers.yaml", "\ntypo: [", "")
		f.Edit("tokens.yaml", "\ntypo: [", "")
		f.Edit("egressfleet.yaml", "tokns.yaml", "tokens.yaml")
		f.Edit("egressfleet.yaml", "secretsDir: secrets", "secretsDir: secret")
	}, "The start has failed", "directory;")
	require.Contains(t, f.CLIFails("restart"), `secretsDir: "secret" is not a directory`)
	startWith(func() {
		require.NoError(t, os.Remove(f.Path("egressfleet.yaml")))
		require.NoError(t, os.Remove(f.Path("providers.yaml")))
	}, "edited settings file", "edited providers file")
}

func TestStatus_NamesATokensFileThatLeavesNoToken(t *testing.T) {
	t.Parallel()
	f := fleettest.NewSupervised(t)
	f.Start()
	f.Stop()
	tokens := f.Read("tokens.yaml")
	f.Write("tokens.yaml", "tokens: [")
	f.Start()
	require.Contains(t, f.CLIFails("status"), "The tokens file cannot be loaded")
	f.WaitOutput("CRITICAL: The tokens file")
	f.ExpectOutput("resolved: The tokens file", func() { f.Write("tokens.yaml", tokens) })
	require.Contains(t, fleettest.FetchSite(t, f.PoolURL(f.Read("token")), testsite.Hello(t).Plain), "hello")
}

func TestCommands_BearAStrayFileAmongTheEncryptionKeys(t *testing.T) {
	t.Parallel()
	f := fleettest.NewSupervised(t)
	require.NoError(t, os.Mkdir(f.Path("keys"), 0o700))
	f.Write("keys/first", strings.Repeat("A", 43)+"=")
	f.Write("egressfleet.yaml", f.Read("egressfleet.yaml")+"\ncodec: {keys: keys}\n")
	f.Start()
	f.ExpectOutput("The edited directory of encryption keys", func() { f.Write("keys/first~", "an editor's copy") })
	require.Contains(t, f.CLI("get", "pools"), "default")
}
