//go:build tools && linux

package namespaces

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// A proxy can be healthy and open at the same time; see scrapoxy/scrapoxy#21.
func TestOpenProxy_FollowsAccessRules(t *testing.T) {
	nw := newNetwork(t)
	fleet := nw.startFleet(nw.serveTarget())
	fleet.createProxies()
	names := []string{"squid", "tinyproxy"}
	serve := func(clients string) (stop func()) {
		var stops []func()
		for _, name := range names {
			stops = append(stops, nw.serve(name, clients))
		}
		return func() {
			for _, stop := range stops {
				stop()
			}
		}
	}
	healthy := func() {
		fleet.probe()
		fleet.waitCondition(v1.ConditionHealthy, v1.ConditionTrue, v1.ReasonHealthy)
	}

	stop := serve(clientIP)
	healthy()
	for _, name := range names {
		p, err := fleet.Get(t.Context(), "default", name)
		require.NoError(t, err)
		require.Equal(t, proxyIP, p.Status.EgressIP, "the target saw the proxy, not the client")
	}
	fleet.waitCondition(v1.ConditionOpenProxy, v1.ConditionUnknown, v1.ReasonNoSecondProber)
	require.Empty(t, fleet.checkOpen().Open)
	for _, text := range fleet.waitCondition(v1.ConditionOpenProxy, v1.ConditionFalse, v1.ReasonClosed) {
		require.Equal(t, 2, strings.Count(text, "denied: CONNECT "+targetIP), "both attempts are denied: %s", text)
	}
	stop()

	stop = serve(anyClient)
	open := fleet.checkOpen().Open
	slices.Sort(open)
	require.Equal(t, []string{"default/squid", "default/tinyproxy"}, open)
	fleet.waitCondition(v1.ConditionOpenProxy, v1.ConditionTrue, v1.ReasonOpenProxy)
	healthy()
	stop()

	serve(clientIP)
	require.Empty(t, fleet.checkOpen().Open)
	fleet.waitCondition(v1.ConditionOpenProxy, v1.ConditionFalse, v1.ReasonClosed)
	healthy()
}

func TestOpenProxy_TreatsFirewalledProxyAsClosed(t *testing.T) {
	nw := newNetwork(t)
	target := nw.serveTarget()
	nw.serve("tinyproxy", anyClient)
	ip(t, "-n", string(nw.outsider), "route", "add", "unreachable", proxyIP)
	proxy := nw.proxy("tinyproxy")
	got := nw.outsider.prober().OpenProxies(t.Context(), []probe.Job{{Target: target, Proxy: proxy}})[0]
	require.Equal(t, v1.ConditionFalse, got.Status, got.Text)
	require.Contains(t, got.Text, "absent: ")

	ip(t, "-n", string(nw.outsider), "route", "delete", "default")
	got = nw.outsider.prober().OpenProxies(t.Context(), []probe.Job{{Target: target, Proxy: proxy}})[0]
	require.Equal(t, v1.ConditionUnknown, got.Status, "a prober without a network proves nothing: %s", got.Text)
}
