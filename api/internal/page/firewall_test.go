package page_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/page"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestPages_NameOnlyTheirProvidersFirewallProblem(t *testing.T) {
	t.Parallel()
	checked := func(name string, ready bool) v1.Provider {
		return v1.Provider{Name: name, Check: &v1.ProviderCheck{Targets: []v1.ProviderTarget{
			{Target: "zones/a", Message: "down"}, {Target: "sourceRanges", Ready: ready, Message: "add 203.0.113.7/32"},
		}}}
	}
	all := []v1.Provider{checked("cut-off", false), checked("admitted", true), {Name: "unchecked"}}
	for _, provider := range all {
		var html strings.Builder
		p := proxy("a", func(p *v1.Proxy) { p.Spec.Provider = provider.Name })
		require.NoError(t, page.NewProxy(page.ProxyInput{Proxy: p, Providers: all}).Write(&html))
		require.Equal(t, provider.Name == "cut-off", strings.Contains(html.String(), "Firewall:</b> Add 203.0.113.7/32."))

		html.Reset()
		pool := v1.Pool{Spec: v1.PoolSpec{Spread: []v1.SpreadEntry{{Provider: "other"}, {Provider: provider.Name}}}}
		require.NoError(t, page.NewPool(page.PoolInput{Pool: pool, Providers: all}).Write(&html))
		require.Equal(t, provider.Name == "cut-off", strings.Contains(html.String(), "cut-off:</b> Add 203.0.113.7/32."))
	}
}
