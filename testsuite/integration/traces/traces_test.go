//go:build tools

package traces

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	v1 "github.com/egressfleet/egressfleet/api/v1"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// sentinel is sent in tokens, cloud-init and reasons, and must appear in no span.
const sentinel = "s3ntinel-d0-not-tell"

func TestTrace_LinksRequestToBackend(t *testing.T) {
	f := newFixture(t)
	for provider, backend := range map[string]string{
		"local": "", "gcp": "HTTP POST", "kubernetes": "kubernetes.POST pods",
	} {
		t.Run(provider, func(t *testing.T) {
			spec := v1.ProxySpec{Provider: provider, Port: 3128}
			if provider == "gcp" {
				spec.CloudInit.Inline = "#cloud-config\n# " + sentinel + "\n"
			}
			f.Create(provider, spec)
			fleettest.Eventually(t, func() bool { return f.jaeger.RequestTrace("PUT", provider).HasCreate(backend) },
				"%s: no span chain from the request to %q:\n%s",
				provider, backend, f.tree("PUT", provider))
			f.WaitRunning(provider)
		})
	}
	t.Run("documented tree matches", func(t *testing.T) {
		page, err := os.ReadFile("../../../docs/operations/tracing.md")
		require.NoError(t, err)
		want := string(regexp.MustCompile("(?s)```tree\n(.*?)```").FindSubmatch(page)[1])
		fleettest.Eventually(t, func() bool { return f.tree("PUT", "gcp") == want },
			"put this into docs/operations/tracing.md:\n%s", f.tree("PUT", "gcp"))
	})
	t.Run("delete starts its own trace", func(t *testing.T) {
		f.Expect(http.StatusAccepted, http.MethodDelete, fleettest.ProxyPath("local")+"?reason="+sentinel, nil)
		f.WaitGone("local")
		fleettest.Eventually(t, func() bool {
			tree := f.tree("DELETE", "local")
			return strings.Contains(tree, "provider.delete [ok]") && strings.Contains(tree, "provider.get [ok]")
		}, "%s", f.tree("DELETE", "local"))
	})
	t.Run("SDK metrics are exported", func(t *testing.T) {
		for _, want := range []string{
			"temporal_num_pollers{", "temporal_workflow_task_queue_poll_succeed_total{",
			"egressfleet_discovery_snapshot_age_seconds ",
			`egressfleet_proxies{phase="Running",provider="gcp",reason=`,
		} {
			fleettest.Eventually(t, func() bool {
				_, text := fleettest.NewAPI(t, fleettest.LocalURL(f.MetricsPort)).Call(http.MethodGet, "/metrics", nil)
				return strings.Contains(string(text), "\n"+want)
			}, want)
		}
	})
	t.Run("a Pool's trace has its members but not its polling", f.checkPoolTrace)
	t.Run("only writes start traces and none contains a secret", f.checkAllTraces)
}

func (f *fixture) tree(method, name string) string { return f.jaeger.RequestTrace(method, name).Tree() }

func (f *fixture) checkPoolTrace(t *testing.T) {
	const path = "/v1/namespaces/default/pools/shop"
	f.Expect(http.StatusCreated, http.MethodPut, path, v1.Pool{Spec: v1.PoolSpec{
		Replicas: new(1), Template: v1.PoolTemplate{Spec: v1.ProxySpec{Provider: "local", Port: fleettest.Port(t)}},
	}})
	fleettest.Eventually(t, func() bool {
		var pool v1.Pool
		return f.GetJSON(path, &pool) && pool.Status.ReadyReplicas == 1
	})
	tree := func(method string) (text string) {
		found, _ := f.jaeger.Traces(nil)
		for _, trace := range found {
			if next := trace.Tree(); strings.HasPrefix(next, method+" /v1/namespaces/:namespace/pools/") {
				text += next
			}
		}
		return text
	}
	// Spans are exported in order, so those of the create have arrived once the delete's have.
	f.Expect(http.StatusAccepted, http.MethodDelete, path, nil)
	fleettest.Eventually(t, func() bool { return tree(http.MethodDelete) != "" })
	created := tree(http.MethodPut)
	require.Contains(t, created, "provider.create [ok]")
	require.NotRegexp(t, "WatchMembers|AwaitChange|AwaitFirstProbe", created)
}

// checkAllTraces sends invalid requests and then inspects every stored trace.
func (f *fixture) checkAllTraces(t *testing.T) {
	f.Put("bad", v1.ProxySpec{Provider: sentinel + " !", Port: 1})
	f.Call(http.MethodPut, "/v1/"+sentinel+"?token="+sentinel, map[string]string{"spec": sentinel})
	fleettest.Eventually(t, func() bool {
		found, _ := f.jaeger.Traces(map[string]string{"http.route": "/…"})
		return len(found) > 0 && len(f.jaeger.RequestTrace("PUT", "bad").Spans) > 0
	})
	found, raw := f.jaeger.Traces(nil)
	require.GreaterOrEqual(t, len(found), 5)
	for _, trace := range found {
		require.Len(t, trace.Roots(), 1, trace.Tree())
		require.Regexp(t, "^(PUT|DELETE) /", trace.Roots()[0].OperationName, trace.Tree())
	}
	require.NotContains(t, raw, sentinel)
}
