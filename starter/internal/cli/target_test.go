package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestTargets_KeepTheMeaningOfProxyNames(t *testing.T) {
	t.Parallel()
	const deletesPool = "pool default/shop: delete because egressfleet delete"
	for _, c := range []struct {
		proxies, args string
		want          string // in the output
		calls         string
		code          int
	}{
		{"", "get pools", "2/2", "", 0},
		{"", "get pool shop", "2/2", "", 0},
		{"", "get pool", "2/2", "", 0},
		{"pool", "get pool", "pool  local", "", 0},
		{"", "describe pool", `"egressfleet get pools" lists the pools`, "", exitNotFound},
		{"pools", "get pools", "pools  local", "", 0},
		{"pools", "get pools", `"egressfleet get pools/" lists the pools`, "", 0},
		{"pools", "get pools/", "2/2", "", 0},
		{"pools", "get -A pools", "2/2", "", 0},
		{"pool shop", "get pool shop", "shop  local", "", 0},
		{"pool shop", "get pool/shop", "2/2", "", 0},
		{"pool", "describe pool", "Name:          default/pool", "", 0},
		{"pool", "describe pool shop", "Replicas:      2", "", 0},
		{"shop", "explain shop", "default/shop is Running", "", 0},
		{"shop", "explain pools/shop", "Pool default/shop is Ready", "", 0},
		{"", "timeline pool shop", "Scaled  from 1 to 2", "", 0},
		{"", "delete pool shop", "pool default/shop is being deleted", deletesPool, 0},
		{"pool shop", "delete pool/shop", "pool default/shop is being deleted", deletesPool, 0},
		{"pool", "delete pool", "default/pool is being deleted", "delete default/pool because egressfleet delete", 0},
		{
			"pool shop", "delete pool shop", "default/shop is being deleted",
			"delete default/pool because egressfleet delete; delete default/shop because egressfleet delete", 0,
		},
		{"pool", "delete pool shop", `run "egressfleet delete pool/shop" or "egressfleet delete pool"`, "", exitUsage},
		{"a", "delete pool a", "no such pool: default/a; a proxy has that name", "", exitNotFound},
		{"a", "delete a pool/shop", "use two commands", "", exitUsage},
		{"", "delete pool/", `"" is not a pool name`, "", exitUsage},
		{"", "describe pool crawl/shop", "-n for the namespace", "", exitUsage},
		{"", "describe shop", `a pool has that name: run "egressfleet describe pool/shop"`, "", exitNotFound},
		{
			"", "replace shop", `"egressfleet rotate shop" replaces its members`,
			"replace default/shop because egressfleet replace", exitNotFound,
		},
		{"a", "scale a --replicas 1", "a proxy has that name", "", exitNotFound},
	} {
		t.Run(c.args+" with "+c.proxies, func(t *testing.T) {
			t.Parallel()
			f := fleetWithPool(strings.Fields(c.proxies)...)
			out, errOut, code := run(t.Context(), f, "", strings.Fields(c.args)...)
			require.Contains(t, out+errOut, c.want)
			require.Equal(t, c.code, code)
			require.Equal(t, c.calls, strings.Join(f.calls, "; "))
		})
	}
}

func TestTargets_KeepTheMeaningOfNamespacePool(t *testing.T) {
	t.Parallel()
	f := fleetWithPool("shop")
	f.proxies[2].Metadata.Namespace = "pool"
	out, _, code := run(t.Context(), f, "", "delete", "-n", "pool", "shop")
	require.Zero(t, code)
	require.Equal(t, "pool/shop is being deleted\n", out)

	// That output names the proxy, so pasting it must not delete the Pool default/shop.
	_, errOut, code := run(t.Context(), f, "", "delete", "pool/shop")
	require.Equal(t, exitUsage, code)
	require.Contains(t, errOut, `run "egressfleet delete pool shop" or "egressfleet delete shop -n pool"`)
	require.Equal(t, []string{"delete pool/shop because egressfleet delete"}, f.calls)
}

type unreadableProxies struct{ *fakeFleet }

func (unreadableProxies) Get(context.Context, string, string) (v1.Proxy, error) {
	return v1.Proxy{}, fleet.ErrUnavailable
}

func TestDelete_DoesNotGuessWhenLookupFails(t *testing.T) {
	t.Parallel()
	f := fleetWithPool("shop")
	_, _, code := run(t.Context(), unreadableProxies{f}, "", "delete", "pool", "shop")
	require.Equal(t, exitUnavailable, code)
	require.Empty(t, f.calls)
}

func TestCompletion_OffersPools(t *testing.T) {
	t.Parallel()
	const shop, members = "shop\tReady, 2 of 2 ready\n", "shop-1\tRunning at gcp\nshop-2\tRunning at rack\n"
	for line, want := range map[string]string{
		"get ": members + "pools\n", "describe ": members + "pool\n", "hold ": members,
		"get pools ": shop, "explain pool ": shop, "scale ": shop, "get --pool ": shop, "delete pool/s": "pool/" + shop,
		"rotate shop ": "", "delete pool shop ": "", "timeline pool shop ": "",
		"get proxies ": members, "describe proxy ": members, "describe proxy shop-1 ": "", "hold pool ": "",
		"hold proxy shop-1 ": "shop-2\tRunning at rack\n", "delete proxy/shop-1 ": "proxy/shop-2\tRunning at rack\n",
		"get pro": members + "proxies\npools\n", "scale pool ": shop, "scale proxy ": "", "describe pool/shop ": "",
	} {
		out, _, _ := run(t.Context(), fleetWithPool(), "", append([]string{"__complete"}, strings.Split(line, " ")...)...)
		require.Equal(t, want+":4\n", out, line)
	}
}
