package gateway

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const fixedExits = `[{match: shop.invalid, exits: pool-fixed}]`

// twoPools returns the members a and b of the Pool fixed, and c and d of the Pool other.
func (l *lab) twoPools() []*testUpstream {
	return []*testUpstream{l.member("fixed", "a"), l.member("fixed", "b"), l.member("other", "c"), l.member("other", "d")}
}

func TestExits_NarrowTheSelection(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(fixedExits)
		all := l.twoPools()
		all[1].Spec.Provider = "aws"
		l.start(all...)
		assert.Equal(t, map[string]int{"a": 2, "b": 2}, l.exitsFor(p, "www."+site, 4))
		assert.Len(t, l.exitsFor(p, otherSite, 4), 4)
		assert.Equal(t, map[string]int{"b": 3}, l.countExits(3, "provider-aws"))
		assert.Equal(t, map[string]string{"default/a": "", "default/b": "", "default/c": "rule", "default/d": "rule"},
			l.reasons())
	})
}

func TestExits_RefuseAUserNameOrTokenThatAllowsNone(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(`[{match: shop.invalid, exits: pool-fixed}, {match: team.invalid, exits: namespace-team}]`)
		l.useTokens("all: scopes: [gateway]", "one: scopes: [gateway], labels: team=other, namespaces: [default]")
		l.pools.set(poolIn(v1.PoolReady, "fixed"), poolIn(v1.PoolReady, "other"))
		all := l.twoPools()
		all[2].Spec.Provider = "aws"
		l.start(all...)
		const rule = "exits: pool-fixed in the rule for shop.invalid excludes all that the "
		l.request(p, site, "pool-other:secret-all").assertRule(t, v1.RuleExits, rule+"user name")
		l.request(p, site, "provider-aws:secret-all").assertRule(t, v1.RuleExits, rule+"user name")
		l.request(p, site, "x:secret-one").assertRule(t, v1.RuleExits, rule+"token one")
		l.request(p, "team.invalid", "x:secret-one").assertRule(t, v1.RuleExits, "token one")
		assert.Empty(t, l.pools.reports())
		for _, u := range all {
			assert.Empty(t, u.received())
		}
	})
}

func TestExits_NeverFallBack(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(fixedExits)
		l.useTokens("one: scopes: [gateway], labels: team")
		a, hidden, other := l.member("fixed", "a"), l.member("fixed", "hidden"), l.member("other", "other")
		hidden.Metadata.Labels = nil
		a.Status.Healthy = new(false)
		l.start(a, hidden, other)
		request := func() response { return l.request(p, site, "x:secret-one") }
		request().assertRefused(t, http.StatusServiceUnavailable, "exits: pool-fixed in the rule for shop.invalid")

		a.Status.Healthy = nil
		l.setFleet(a, hidden, other)
		l.setReachable(a, false)
		request().assertRefused(t, http.StatusBadGateway, "")
		l.ban(a, site)
		request().assertRefused(t, http.StatusServiceUnavailable, "exits: pool-fixed")
		assert.Empty(t, other.received())
	})
}

func TestExits_WakeOnlyTheirPool(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(fixedExits)
		l.pools.set(poolIn(v1.PoolIdle, "fixed"), poolIn(v1.PoolIdle, "other"))
		l.start(l.upstream("loose", working))
		done := l.send(p, "")
		assert.Equal(t, []string{"fixed"}, l.pools.reports())
		advance(5 * time.Second)
		l.setFleet(l.member("fixed", "a"))
		assert.Equal(t, "a", (<-done).exit)
	})
}

func TestExits_WaitForTheirPoolIfItIsJustApplied(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(fixedExits)
		l.start()
		done := l.send(p, "")
		l.pools.set(poolIn(v1.PoolProgressing, "fixed"))
		advance(2 * newPoolTimeout)
		l.setFleet(l.member("fixed", "a"))
		assert.Equal(t, "a", answered(t, done).exit)
	})
}

func TestExits_LimitRetriesAfterABan(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: shop.invalid, exits: pool-fixed, banStatus: [403], retryBanned: true}]`)
		a, other := l.member("fixed", "a"), l.member("other", "other")
		a.set(bansExits("a"))
		l.start(a, other)
		for range 10 {
			assert.Equal(t, http.StatusForbidden, l.get("/", "").status)
		}
		assert.Empty(t, l.banned([]*testUpstream{a}))
		assert.Empty(t, other.received())
	})
}

func TestExits_LeaveAStickyIDsOtherSitesAlone(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		const pools = 12 // more than an id has pins
		var rules []string
		var fleet []*testUpstream
		for i := range pools {
			rules = append(rules, fmt.Sprintf("{match: site%d.invalid, exits: pool-p%[1]d}", i))
			fleet = append(fleet, l.member(fmt.Sprint("p", i), fmt.Sprint("m", i)))
		}
		l.useSites("[" + strings.Join(rules, ",") + "]")
		first := l.upstream("first", working)
		l.start(first)
		require.Equal(t, "first", l.exit("session-ann"))
		l.setFleet(append(fleet, first)...)
		for i := range pools {
			require.Equal(t, fmt.Sprint("m", i), l.request(protocolHTTP, fmt.Sprintf("site%d.invalid", i), "session-ann").exit)
		}
		assert.Equal(t, "first", l.exit("session-ann"))
	})
}

func TestExits_EditMovesOnlyWhatItMust(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		all := l.twoPools()
		l.start(all[0])
		for id := range 8 {
			require.Equal(t, "a", l.exit(fmt.Sprint("session-", id)))
		}
		l.setFleet(all...)
		kept, lost := l.openTunnel("pool-fixed"), l.openTunnel("pool-other")
		l.editSites(fixedExits)
		assert.True(t, kept.echoes())
		assert.False(t, lost.echoes())
		for id := range 8 {
			assert.Equal(t, "a", l.exit(fmt.Sprint("session-", id)))
		}
	})
}

func TestExits_EditAppliesToWaitingRequests(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(`[{match: shop.invalid, rate: 0.1}]`)
		l.start(l.twoPools()...)
		l.request(protocolHTTP, site, "")
		anyExit, contradicts := l.send(p, ""), l.send(p, "pool-fixed")
		l.editSites(`[{match: shop.invalid, rate: 0.1, exits: pool-other}]`)
		answered(t, contradicts).assertRule(t, v1.RuleExits, "pool-other")
		assert.Contains(t, []string{"c", "d"}, (<-anyExit).exit)
	})
}
