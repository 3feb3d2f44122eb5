package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/serviceerror"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestParseTarget(t *testing.T) {
	t.Parallel()
	get, several, one, onePool := listOrNames(), severalNames(), syntax{bare: kindProxy}, syntax{bare: kindPool}
	for _, c := range []struct {
		syntax       syntax
		args         string
		firstIsProxy bool
		want, err    string
	}{
		{get, "", false, "all proxies", ""},
		{get, "proxy", false, "all proxies", ""},
		{get, "proxies", false, "all proxies", ""},
		{get, "Pool", false, "all pools", ""},
		{get, "proxies", true, "[proxy/proxies]", ""},
		{get, "proxies/", false, "all proxies", ""},
		{get, "pools a b", false, "[pool/a pool/b]", ""},
		{get, "pools/ pool/a", false, "", `"" is not a pool name`},
		{several, "a pool", false, "[proxy/a proxy/pool]", ""},
		{several, "proxies", false, "[proxy/proxies]", ""},
		{several, "proxies/", false, "", `"" is not a proxy name`},
		{several, "proxy a b", false, "[proxy/a proxy/b]", ""},
		{several, "proxy a", true, "[proxy/proxy proxy/a]", ""},
		{several, "pool a", true, "[proxy/pool proxy/a]", ""},
		{several, "proxy pool", false, "[proxy/pool]", ""},
		{several, "proxies/a pool/b proxy/pool", false, "[proxy/a pool/b proxy/pool]", ""},
		{several, "proxy proxy/a", false, "", "write every argument as KIND/NAME"},
		{several, "pool/a b", false, "", "write every argument as KIND/NAME"},
		{several, "proxy/crawl/a", false, "", "-n for the namespace"},
		{several, "a B crawl/c", false, "[proxy/a proxy/B proxy/crawl/c]", ""},
		{one, "", false, "", "a name is required"},
		{one, "proxy", false, "[proxy/proxy]", ""},
		{one, "proxy a", true, "[proxy/a]", ""},
		{one, "pools/a", false, "[pool/a]", ""},
		{one, "proxy a b", false, "", "takes one name, not 2"},
		{one, "prxy a", false, "", `did you mean the kind "proxy"?`},
		{onePool, "proxy", false, "[pool/proxy]", ""},
		{onePool, "pools pool", false, "[pool/pool]", ""},
		{onePool, "A", false, "", `"A" is not a pool name`},
	} {
		got, err := parseTarget(c.syntax, strings.Fields(c.args), c.firstIsProxy)
		if c.err != "" {
			require.ErrorContains(t, err, c.err, c.args)
			require.Equal(t, exitUsage, exitCodeOf(err), c.args)
			continue
		}
		require.NoError(t, err, c.args)
		text := fmt.Sprint(got.objects)
		if got.all != "" {
			text = "all " + got.all.plural()
		}
		require.Equal(t, c.want, text, c.args)
	}
}

// changed returns the objects that f was asked to change.
func changed(f *fakeFleet) string {
	var names []string
	for _, call := range f.calls {
		_, rest, _ := strings.Cut(call, "/")
		names = append(names, strings.TrimSuffix(strings.Fields(rest)[0], ":"))
	}
	return strings.Join(names, " ")
}

func TestCommands_AcceptKinds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		proxies, args, want, changed string
		code                         int
	}{
		{"", "get proxies", "shop-2", "", 0},
		{"proxies", "get proxies", `"egressfleet get proxies/" lists the proxies`, "", 0},
		{"proxies", "get proxies --pool shop", "shop-2", "", 0},
		{"proxies", "get proxies -A", "shop-2", "", 0},
		{"a", "get proxy/a pool/shop", "\n\nNAME", "", 0},
		{"a", "get -w proxy/a pool/shop", "use two commands", "", exitUsage},
		{"", "get proxeis", `did you mean the kind "proxies"?`, "", exitNotFound},
		{"", "get proxy1", "no such proxy: default/proxy1\n", "", exitNotFound},
		{"", "get crawl/a", "use -n for the namespace", "", exitNotFound},
		{"a proxy", "describe proxy a", "default/a", "", 0},
		{"a", "explain proxies/a", "default/a is Running", "", 0},
		{"a", "timeline proxy a", "no events", "", 0},
		{"a b", "hold proxies a b", "default/b is held", "a b", 0},
		{"a", "resume proxy/a", "no longer held", "a", 0},
		{"shop", "replace pool shop", `"egressfleet rotate shop"`, "", exitUsage},
		{"a", "retry proxy/a pool/shop", "takes proxies, not pools", "", exitUsage},
		{"shop", "rotate proxy shop", "takes a pool, not a proxy", "", exitUsage},
		{"a", "delete proxy a", "default/a is being deleted", "a", 0},
		{"a", "delete proxy/a pool/shop", "pool default/shop is being deleted", "a shop", 0},
		{"a", "delete proxies", "no such proxy", "proxies", exitNotFound},
		{"a proxy", "delete proxy", "default/proxy is being deleted", "proxy", 0},
		{"a proxy", "delete proxy proxy", "default/proxy is being deleted", "proxy", 0},
		{"a proxy", "delete proxy/a", "default/a is being deleted", "a", 0},
		{"a proxy", "delete proxy a", `"egressfleet delete proxy/a" leaves it out`, "proxy a", 0},
		{"a proxy", "delete proxy typo", "nothing was changed", "", exitUsage},
		{"a proxies", "replace proxies a typo", "nothing was changed", "", exitUsage},
		{"shop pool", "delete pool shop", `"egressfleet delete pool/shop" leaves it out`, "pool shop", 0},
		{"pool", "delete pool typo", "nothing was changed", "", exitUsage},
		{"pool", "replace pool shop", "nothing was changed", "", exitUsage},
		{"shop", "delete pol shop", `nothing was changed; did you mean the kind "pool"?`, "", exitUsage},
		{"shop pol", "delete pol shop", "default/pol is being deleted", "pol shop", 0},
	} {
		t.Run(c.args+" with "+c.proxies, func(t *testing.T) {
			t.Parallel()
			f := fleetWithPool(strings.Fields(c.proxies)...)
			out, errOut, code := run(t.Context(), f, "", strings.Fields(c.args)...)
			require.Contains(t, out+errOut, c.want)
			require.Equal(t, c.code, code)
			require.Equal(t, c.changed, changed(f))
		})
	}
}

func TestDelete_AsksAPersonAboutAProxyNamedLikeAKind(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ word, answer, want string }{
		{"proxy", "y\n", "proxy shop"},
		{"proxy", "n\n", ""},
		{"proxy", "\n", ""},
		{"proxy", "", ""},
		{"pool", "y\n", "pool shop"},
		{"pool", "n\n", ""},
	} {
		answer, want := c.answer, c.want
		f := fleetWithPool(c.word, "shop")
		deps := fakeDeps(f)
		deps.Interactive = func() bool { return true }
		var out strings.Builder
		cmd := NewCommand(Streams{In: strings.NewReader(answer), Out: &out, Err: &out}, deps)
		cmd.SetArgs([]string{"delete", c.word, "shop"})
		require.Equal(t, want == "", cmd.ExecuteContext(t.Context()) != nil, answer)
		require.Contains(t, out.String(), `Delete the proxies "`+c.word+`" and "shop"?`)
		require.Equal(t, want, changed(f), answer)
	}
}

func TestDelete_RefusesAPastedProxyOfNamespaceProxy(t *testing.T) {
	t.Parallel()
	f := fleetWithPool("a", "a")
	f.proxies[2].Metadata.Namespace = "proxy"
	_, errOut, code := run(t.Context(), f, "", "delete", "proxy/a")
	require.Equal(t, exitUsage, code, errOut)
	require.Empty(t, f.calls)
	out, _, _ := run(t.Context(), f, "", "delete", "-n", "proxy", "proxy/a")
	require.Equal(t, "proxy/a is being deleted\n", out)
}

type neverApplied struct{ *fakeFleet }

func (neverApplied) Get(context.Context, string, string) (v1.Proxy, error) {
	return v1.Proxy{}, temporalerr.Translate(serviceerror.NewNotFound("workflow not found for ID: proxy/default/a"))
}

func TestMissingProxy_IsReportedWithoutTemporalsWords(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"get", "describe", "explain"} {
		_, errOut, code := run(t.Context(), neverApplied{fleetWithPool()}, "", verb, "a")
		require.Equal(t, "egressfleet: "+verb+" default/a: no such proxy: default/a\n", errOut)
		require.Equal(t, exitNotFound, code)
	}
}

func TestOutputName_PrintsArguments(t *testing.T) {
	t.Parallel()
	const file = "metadata: {name: a}\nspec: {provider: local, port: 3128}\n"
	for args, want := range map[string]string{
		"get": "proxy/shop-1\nproxy/shop-2\nproxy/pool\n", "get pools/": "pool/shop\n", "get -n empty": "",
		"get pool/shop proxy/pool": "pool/shop\nproxy/pool\n", "hold shop-1": "proxy/shop-1\n",
		"scale shop --replicas 1": "pool/shop\n", "delete --wait pool": "proxy/pool\n",
		"apply -f -": "proxy/a\n", "apply --dry-run -f -": "proxy/a\n",
	} {
		out, errOut, code := run(t.Context(), fleetWithPool("pool"), file, strings.Fields(args+" -o name")...)
		require.Zero(t, code, errOut)
		require.Equal(t, want, out, args)
		if out != "" {
			again, _, _ := run(t.Context(), fleetWithPool("pool", "a"), "", strings.Fields("get -o name "+out)...)
			require.Equal(t, out, again, args)
		}
	}
}

// Piped into delete, the name of a proxy in another namespace could select one in this namespace.
func TestOutputName_PrintsNoNameFromAnotherNamespace(t *testing.T) {
	t.Parallel()
	out, errOut, code := run(t.Context(), fleetOfThree(), "", "get", "-A", "-o", "name")
	require.Empty(t, out)
	require.Contains(t, errOut, `use -n crawl`)
	require.Equal(t, exitUsage, code)
	out, errOut, _ = run(t.Context(), fleetOfThree(), "", "get", "-n", "crawl", "-o", "name")
	require.Contains(t, out, "proxy/six\n")
	require.Empty(t, errOut)
}

func TestOutputName_ChangesNothingIfANameCannotBePrinted(t *testing.T) {
	t.Parallel()
	const file = "metadata: {namespace: crawl, name: six}\nspec: {provider: local, port: 3128}\n"
	for _, verb := range []string{"apply", "delete"} {
		f := fleetOfThree()
		_, errOut, code := run(t.Context(), f, file, verb, "-f", "-", "-o", "name")
		require.Equal(t, exitUsage, code, errOut)
		require.Empty(t, f.calls, verb)
	}
}

func TestOutputName_IsRefusedWhereThereAreNoNames(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"describe a", "gc run", "drain --all --yes", "check resume", "get -w"} {
		_, errOut, code := run(t.Context(), nil, "", strings.Fields(args+" -o name")...)
		require.Equal(t, exitUsage, code, errOut)
	}
}

func TestUnknownCommand_SuggestsTheNearest(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"aply": "apply", "aply -f pool.yaml": "apply", "-n shop gte": "get", "ls": "get", "gc pln": "gc plan",
		"token craete a --scope read": "token create", "dev claen": "dev clean",
	} {
		_, errOut, code := run(t.Context(), nil, "", strings.Fields(args)...)
		require.Contains(t, errOut, `did you mean "egressfleet `+want+`"?`, args)
		require.Equal(t, exitUsage, code, args)
	}
	_, errOut, _ := run(t.Context(), nil, "", "frob")
	require.Contains(t, errOut, `see "egressfleet --help"`)
	_, errOut, _ = run(t.Context(), nil, "", "dev", "--providers", "file", "--frob")
	require.Contains(t, errOut, "unknown flag: --frob")
}
