package cli

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const proxyAndPool = `metadata: {name: six, namespace: crawl}
spec: {provider: local, port: 1}
---
kind: Pool
metadata: {name: shop}
spec: {replicas: 1, template: {spec: {provider: local, port: 1}}}
`

func mixedFleet() *fakeFleet {
	f := fleetOfThree()
	f.pools = []v1.Pool{readyPool("shop", "gcp")}
	return f
}

func TestDelete_FileRequestsEverythingBeforeWaiting(t *testing.T) {
	t.Parallel()
	f := mixedFleet()
	f.onGetPool = func(*v1.Pool) error { return fleet.ErrNoPool }
	out, errOut, code := run(t.Context(), f, proxyAndPool, "delete", "-f", "-", "--wait", "--force", "--reason=done")
	require.Zero(t, code, errOut)
	require.Equal(t, "crawl/six is gone\npool default/shop is gone\n", out)
	require.Equal(t, []string{
		"delete crawl/six because done", "pool default/shop: delete because done", "wait for crawl/six",
	}, f.calls)
	require.True(t, f.forced)
}

func TestDelete_FileContinuesAfterMissingProxy(t *testing.T) {
	t.Parallel()
	missing := tempFile(t, "missing.yaml", "metadata: {name: x, namespace: news}\nspec: {provider: local, port: 1}")
	out, errOut, code := run(t.Context(), mixedFleet(), proxyAndPool, "delete", "-f", missing, "-f", "-")
	require.Equal(t, exitNotFound, code)
	require.Contains(t, errOut, "delete news/x: no such proxy")
	require.Equal(t, "crawl/six is being deleted\npool default/shop is being deleted\n", out)
}

func TestDelete_FilePrintsOneJSONDocument(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--wait", "--skip-cleanup"} {
		f := mixedFleet()
		f.onGetPool = func(*v1.Pool) error { return fleet.ErrNoPool }
		out, errOut, code := run(t.Context(), f, proxyAndPool, "delete", "-f", "-", "-o", "json", "--reason=done", flag)
		require.Zero(t, code, errOut)
		var list struct{ Items []json.RawMessage }
		require.NoError(t, json.Unmarshal([]byte(out), &list))
		require.Len(t, list.Items, 2)
	}
}

func TestDelete_FileDeletesNothingAfterBadInput(t *testing.T) {
	t.Parallel()
	for args, text := range map[string]string{
		"-f -": proxyAndPool + "---\nnonsense: 1", "-f - runs": proxyAndPool, "-f - -n default": proxyAndPool,
		"-R runs": "",
	} {
		f := mixedFleet()
		_, _, code := run(t.Context(), f, text, strings.Fields("delete "+args)...)
		require.NotZero(t, code, args)
		require.Empty(t, f.calls, args)
	}
}

func TestDelete_TimeoutAcceptsDays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := fleetOfThree()
		f.stuck = true
		_, errOut, code := run(t.Context(), f, "", "delete", "runs", "--wait", "--timeout", "1d12h")
		require.Equal(t, exitTimeout, code)
		require.Contains(t, errOut, "after 36h0m0s")
	})
}
