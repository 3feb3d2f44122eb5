package pacing

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// busySubdomain are peers that make each window of a subdomain wait for half a second.
type busySubdomain struct{}

func (busySubdomain) Stretch() float64 { return 1 }

func (busySubdomain) Reserve(c Claim) Window {
	opens := time.Now().Add(c.After)
	if c.Host != "" {
		opens = opens.Add(time.Second / 2)
	}
	return Window{Opens: opens, Closes: opens.Add(c.Length), RenewAt: opens.Add(c.Length)}
}

// turnsInARow asks for a turn every 100 ms, and returns when each came.
func turnsInARow(t *testing.T, p *Pacer, requests ...Request) []time.Duration {
	t.Helper()
	begun := time.Now()
	times := make([]time.Duration, len(requests))
	var wg sync.WaitGroup
	for i, r := range requests {
		wg.Go(func() {
			turn, err := p.Acquire(t.Context(), r, inAnHour())
			assert.NoError(t, err)
			times[i] = time.Since(begun)
			turn.Release()
		})
		<-time.After(100 * time.Millisecond)
	}
	wg.Wait()
	return times
}

func TestAcquire_KeepsTheParentsRateFreeForASubdomainsWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		rates := []Limit[float64]{{Scope: "shop", Max: 1}, {Scope: "api.shop", Max: 0.1}}
		subdomain := Request{Site: "shop", Limits: Limits{Rates: rates, SharedRate: true}}
		parent := Request{Site: "shop", Limits: Limits{Rates: rates[:1], SharedRate: true}}
		got := turnsInARow(t, NewShared("a", busySubdomain{}), subdomain, parent)
		require.Equal(t, []time.Duration{500 * time.Millisecond, 1500 * time.Millisecond}, got)
	})
}

func TestAcquire_WaitsForTheWindowOfADelayWithoutARate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := Request{Site: "shop", Limits: Limits{Delay: time.Second}}
		require.Equal(t, []time.Duration{500 * time.Millisecond}, turnsInARow(t, NewShared("a", busySubdomain{}), r))

		r = Request{Site: "shop", Limits: Limits{Delay: time.Second, Concurrencies: []Limit[int]{{Max: 1}}}}
		require.Equal(t, []time.Duration{500 * time.Millisecond}, turnsInARow(t, NewShared("a", busySubdomain{}), r))
	})
}

func TestTryInTunnel_NeedsAWindowUnderASharedLimit(t *testing.T) {
	t.Parallel()
	r := Request{Site: "shop", Limits: Limits{Rates: rateOf(1), SharedRate: true}, Kind: LaterInTunnel}
	require.True(t, New().TryInTunnel(r))
	require.False(t, NewShared("a", busySubdomain{}).TryInTunnel(r))
}

// A new tunnel is due sooner than a plain request, so a series of them could pass one for ever.
func TestAcquire_LetsNoTunnelPassARequestUnderTheSameRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		of := func(kind Kind, token string) Request {
			return Request{Site: "shop", Limits: Limits{Rates: rateOf(1)}, Kind: kind, Client: Client{Token: token}}
		}
		got := turnsInARow(t, New(), of(NewTunnel, "a"), of(FirstInTunnel, "a"), of(PlainRequest, "b"), of(NewTunnel, "a"))
		require.Equal(t, []time.Duration{1100 * time.Millisecond, 2100 * time.Millisecond}, got[2:])
	})
}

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
			rates{{Scope: "shop", Level: 1, Max: 5}, shop},
			3 * s,
			Claim{Site: "shop", RateSpacing: s, Host: "host", Delay: 3 * s},
		},
		"three rules":    {rates{shop, api, v2}, s, Claim{Site: "shop", RateSpacing: s, Host: "api.shop", Delay: 4 * s}},
		"a longer delay": {rates{shop, api}, 3 * s, Claim{Site: "shop", RateSpacing: s, Host: "api.shop", Delay: 3 * s}},
	} {
		p := NewShared("a", busySubdomain{})
		limits := Limits{Rates: c.rates, SharedRate: true, Delay: c.delay, DelayScope: "host"}
		got := p.claim(p.newTurn(Request{Site: "shop", Limits: limits}), 0, 1, 0, time.Now())
		require.True(t, got.IsValid(), name)
		got.Length = 0
		require.Equal(t, c.want, got, name)
	}
}
