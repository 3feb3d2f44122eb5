package admission

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

const denyShop = "[{match: shop.invalid, deny: true}]"

func TestAdmit_DoesNotBlameABudgetIfTheClientLeavesWhileItsUsageLoads(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		token := usage.Subject{Token: access.Everything().Name}
		f.opts.Ledger.SetBudgets([]budget.Budget{{Subject: token, Bytes: 1, Per: budget.PerDay}})
		c := f.connect()
		time.AfterFunc(time.Second, c.Cancel)
		assert.ErrorIs(t, c.ask(Request{}), context.Canceled)
	})
}

func TestRefusal_NamesTheRuleThatEndedTheRequest(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		c := f.admit(Request{})
		f.setRules(denyShop)
		require.Error(t, c.ctx.Err())
		f.setRules(`[{match: "*", deny: true}]`)
		assert.Contains(t, c.Refusal().Details, "the rule for shop.invalid denies")
	})
}

func TestDeny_ClosesAnIdleConnectionOnlyIfItCanReachNoOtherSite(t *testing.T) {
	for interceptedHost, closes := range map[string]bool{"": false, shop: true} {
		simulate(t, "[]", func(t *testing.T, f *fixture) {
			c := f.admit(Request{InterceptedHost: interceptedHost})
			c.Release()
			c.conn.SetIdle(true)
			f.setRules(denyShop)
			assert.Equal(t, closes, c.socket.closing)
		})
	}
}

func TestAwaitOwnTurn_DoesNotWaitAtADeniedSite(t *testing.T) {
	simulate(t, denyShop, func(t *testing.T, f *fixture) {
		f.pause(shop)
		start := time.Now()
		_, granted := f.Site(shop, shop).AwaitOwnTurn(t.Context(), exitID)
		assert.False(t, granted)
		assert.Zero(t, time.Since(start))
	})
}

func TestRateLimit_HasNoSourceWithoutALimit(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		limit, source, _ := f.Site(shop, shop).RateLimit()
		assert.Zero(t, limit)
		assert.Empty(t, source)
	})
}
