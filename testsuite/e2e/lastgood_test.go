package e2e

import (
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestUp_StartsWithTheFaultsThatItRanWith(t *testing.T) {
	t.Parallel()
	f := newSupervisedFleet(t)
	printed, err := f.Command("starter", "token", "create", "old", "--scope", "gateway").Output()
	require.NoError(t, err)
	revoked := strings.TrimSpace(string(printed))
	f.start()
	site := startSite(t, false)
	// An edit while the fleet runs must be remembered too.
	f.editSettings("  port: 8888", "  port: 8888\n  budgets: [{token: old, bytes: 1GB, per: day}]", "applied the edited")
	f.expectOutput("the budget of old limits nothing", func() { f.starter("token", "delete", "old") })
	f.starter("restart")
	f.editSettings("  port: 8888", "  port: 8888\n  maxHeaderBytes: 2048", "applied the edited settings")

	statusWith := func(token, cookie string) int {
		proxy, err := url.Parse(f.poolURL(token))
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
		f.stop()
		fault()
		f.start()
		require.Contains(t, fetch(t, f.poolURL(f.Read("token")), site), "hello")
		require.Equal(t, http.StatusProxyAuthRequired, statusWith(revoked, ""))
		require.Equal(t, http.StatusRequestHeaderFieldsTooLarge, statusWith(f.Read("token"), strings.Repeat("x", 9000)))
		for _, problem := range problems {
			fleettest.Eventually(t, func() bool { return strings.Contains(f.starterFails("status"), problem) }, problem)
		}
	}
	startWith(func() {
		for _, file := range []string{"egressfleet.yaml", "providers.yaml", "tokens.yaml"} {
			f.Write(file, f.Read(file)+"\ntypo: [")
		}
	}, "edited settings file", "edited providers file", "edited tokens file", "budget of")
	startWith(func() {
		f.edit("egressfleet.yaml", "\ntypo: [", "")
		f.edit("egressfleet.yaml", "tokens.yaml", "tokns.yaml")
	}, "The start has failed", "tokns.yaml")
	startWith(func() {
		f.edit("providers.yaml", "\ntypo: [", "")
		f.edit("tokens.yaml", "\ntypo: [", "")
		f.edit("egressfleet.yaml", "tokns.yaml", "tokens.yaml")
		f.edit("egressfleet.yaml", "secretsDir: secrets", "secretsDir: secret")
	}, "The start has failed", "directory;")
	require.Contains(t, f.starterFails("restart"), `secretsDir: "secret" is not a directory`)
	startWith(func() {
		require.NoError(t, os.Remove(f.Path("egressfleet.yaml")))
		require.NoError(t, os.Remove(f.Path("providers.yaml")))
	}, "edited settings file", "edited providers file")
}

func TestStatus_NamesATokensFileThatLeavesNoToken(t *testing.T) {
	t.Parallel()
	f := newSupervisedFleet(t)
	f.start()
	f.stop()
	tokens := f.Read("tokens.yaml")
	f.Write("tokens.yaml", "tokens: [")
	f.start()
	require.Contains(t, f.starterFails("status"), "The tokens file cannot be loaded")
	f.expectOutput("the tokens file is valid again", func() { f.Write("tokens.yaml", tokens) })
	require.Contains(t, fetch(t, f.poolURL(f.Read("token")), startSite(t, false)), "hello")
}

func TestCommands_BearAStrayFileAmongTheEncryptionKeys(t *testing.T) {
	t.Parallel()
	f := newSupervisedFleet(t)
	require.NoError(t, os.Mkdir(f.Path("keys"), 0o700))
	f.Write("keys/first", strings.Repeat("A", 43)+"=")
	f.Write("egressfleet.yaml", f.Read("egressfleet.yaml")+"\ncodec: {keys: keys}\n")
	f.start()
	f.expectOutput("cannot reload the directory of encryption keys", func() { f.Write("keys/first~", "an editor's copy") })
	require.Contains(t, f.starter("get", "pools"), "default")
}
