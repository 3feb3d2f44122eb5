package gateway

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

// reasons returns why each proxy of the fleet is not used for the site.
func (l *lab) reasons() map[string]string {
	reasons := map[string]string{}
	for _, state := range l.siteView().ExitStates {
		reasons[state.Proxy] = state.Reason
		require.Equal(l.t, state.Reason == "", state.Message == "", state)
	}
	return reasons
}

func TestExitStates_AgreeWithTheSelection(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(`[{match: "*", backoff: exit}]`)
		all := l.upstreams(working, "notRunning", "unverified", "unhealthy", "held", "draining", "banned", "resting")
		all[0].Status = v1.ProxyStatus{Phase: v1.PhaseProvisioning}
		all[1].Status.AwaitingProbe = true
		all[2].Status.Healthy = new(false)
		all[3].Status.Held = true
		all[4].Status.Phase = v1.PhaseDeleting
		all[4].Status.DrainUntil = time.Now().Add(time.Hour)
		want := map[string]string{"default/a": "", "default/b": ""}
		failsTheSite := failsFor(squidError(503, "ERR_CONNECT_FAIL"), "www."+site)
		all = append(all, l.upstream("ejected", nil), l.upstream("avoided", failsTheSite))
		for _, u := range all {
			want["default/"+u.Metadata.Name] = u.Metadata.Name
		}
		l.start(append(all, l.upstreams(working, "a", "b")...)...)
		l.ban(all[5], "www."+site)
		l.opts.Bans.TakeRateLimit(feedback.RateLimit{
			Domain: site, Exit: all[6].Status.EgressIP, At: time.Now(), RetryAfter: time.Minute,
		})

		served := map[string]bool{}
		for range 30 {
			before := l.reasons()
			served[l.request(p, "www."+site, "").exit] = true
			requests := l.latest(requestlog.Query{Limit: 1})
			require.Empty(t, before[requests[0].Attempts[0].Proxy], "an exit with a reason was picked")
			advance(time.Millisecond)
		}
		require.Equal(t, want, l.reasons())
		require.Equal(t, map[string]bool{"a": true, "b": true}, served)
		ejected := l.Statistics(sitestats.Query{Limit: 9}).Ejected
		require.Len(t, ejected, 1)
		require.Equal(t, "default/ejected", ejected[0].Proxy)
		require.Empty(t, l.Statistics(sitestats.Query{Limit: 0}).Ejected)

		for _, state := range l.Statistics(sitestats.Query{Site: "other.invalid"}).Sites[0].ExitStates {
			require.NotContains(t, []string{"banned", "resting", "avoided"}, state.Reason)
		}
	})
}

func TestExitStates_OmitWhatATokenMayNotUse(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useTokens("ann: scopes: [gateway], namespaces: [crawl]")
		all := l.upstreams(working, "own", "own-held", "other", "other-held")
		all[0].Metadata.Namespace = "crawl"
		all[1].Metadata.Namespace = "crawl"
		all[1].Status.Held = true
		all[3].Status.Held = true
		l.useList("http://" + all[2].addr)
		l.start(all...)
		require.Len(t, l.siteView().ExitStates, 5)
		q := sitestats.Query{Token: "ann", Grant: l.opts.Tokens.Named("ann"), Site: site}
		require.Equal(t, []v1.ExitState{
			{Name: all[1].Status.EgressIP, Proxy: "crawl/own-held", Reason: "held", Message: "it is held out of use"},
			{Name: all[0].Status.EgressIP, Proxy: "crawl/own"},
		}, l.Statistics(q).Sites[0].ExitStates)
	})
}

func TestExitStates_NameAViewThatIsTooOld(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		l.fleet.Store(&fleetview.State{Snapshot: l.fleet.Load().Snapshot, Stale: true, Age: 2 * time.Hour})
		require.Equal(t, map[string]string{"default/a": "stale"}, l.reasons())
		l.fleet.Store(nil)
		require.Empty(t, l.reasons())
	})
}
