package realserver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/workflows/feedback"
)

func TestPool_ReplacesBannedMembersUntilTheSiteRefuses(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.Client = fleet.New(fx.temporal, fx.name, fleet.WithTaskQueue(fx.queue))
	p := poolOn(fx, 2)
	p.spec.Rotation.MaxBans = 1
	p.start()
	p.applyPool()
	p.awaitComplete()
	banAll := func(domain string) {
		batch := feedbackmsg.Batch{Policy: feedbackmsg.Policy{BanFor: time.Hour}}
		for _, m := range p.members() {
			batch.Bans = append(batch.Bans, feedbackmsg.Ban{Domain: domain, Key: m.Status.IP, At: time.Now()})
		}
		require.NoError(t, p.SendFeedback(t.Context(), batch))
	}

	banAll("www.shop.example")
	p.awaitPool(func(v1.Pool) bool { return p.creates() == 4 })
	require.Empty(t, p.awaitComplete().Status.BanningSite)
	require.EqualValues(t, 3, p.peak.Load())

	banAll("static.shop.example")
	got := p.awaitPool(func(got v1.Pool) bool { return got.Status.BanningSite != "" })
	c, _ := got.Status.Condition(v1.ConditionExitsBanned)
	require.Equal(t, v1.ReasonSiteRefusesCrawl, c.Reason)
	require.Equal(t, "shop.example", got.Status.BanningSite)
	p.awaitComplete()
	require.Equal(t, 4, p.creates())

	p.deletePool()
	require.NoError(t, p.temporal.CancelWorkflow(t.Context(), feedback.WorkflowID(fx.name), ""))
	require.Error(t, p.temporal.GetWorkflow(t.Context(), feedback.WorkflowID(fx.name), "").Get(t.Context(), nil))
}
