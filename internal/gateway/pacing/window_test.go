package pacing

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// allPeers are in touch, and never asked for a window.
type allPeers struct{ Peers }

func (allPeers) Stretch() float64 { return 1 }

// Gateways of release 0.4.0 send the first three claims for the same rules, so all meet in one Calendar.
func TestClaim_FitsEveryLimitInTwoNames(t *testing.T) {
	t.Parallel()
	const s = time.Second
	type rates = []Limit[float64]
	shop := Limit[float64]{Scope: "shop", Max: 1}
	api := Limit[float64]{Scope: "api.shop", Max: 0.5}
	v2 := Limit[float64]{Scope: "v2.api.shop", Max: 0.25}
	for name, c := range map[string]struct {
		rates rates
		delay time.Duration
		want  Claim
	}{
		"a delay alone":  {nil, 3 * s, Claim{Site: "shop", Host: "host", Delay: 3 * s}},
		"subdomain only": {rates{api}, 0, Claim{Site: "api.shop", RateSpacing: 2 * s}},
		"below *": {
			rates{{Scope: "shop", Level: 1, Max: 5}, shop}, 3 * s,
			Claim{Site: "shop", RateSpacing: s, Host: "host", Delay: 3 * s},
		},
		"three rules":    {rates{shop, api, v2}, s, Claim{Site: "shop", RateSpacing: s, Host: "api.shop", Delay: 4 * s}},
		"a longer delay": {rates{shop, api}, 3 * s, Claim{Site: "shop", RateSpacing: s, Host: "api.shop", Delay: 3 * s}},
	} {
		p := NewShared(allPeers{})
		limits := Limits{Rates: c.rates, SharedRate: true, Delay: c.delay, DelayScope: "host"}
		got := p.claim(p.newTurn(Request{Site: "shop", Limits: limits}), 0, 1, 0)
		require.True(t, got.IsValid(), name)
		got.Length = 0
		require.Equal(t, c.want, got, name)
	}
}
