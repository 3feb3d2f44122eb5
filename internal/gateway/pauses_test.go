package gateway

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

const longRefusal = "429 \r\nRetry-After: 600"

func eachBackoff(t *testing.T, test func(t *testing.T, l *lab, p protocol, backoff string)) {
	for _, backoff := range []string{"site", "exit"} {
		t.Run(backoff, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
				l.useSites(`[{match: "*", backoff: ` + backoff + `}]`)
				test(t, l, p, backoff)
			})
		})
	}
}

func (l *lab) siteView() v1.SiteTraffic {
	return l.Statistics(sitestats.Query{Site: site, Limit: 1}).Sites[0]
}

func TestPause_ThatOutlastsTheWaitIsAnsweredAfterTenSeconds(t *testing.T) {
	t.Parallel()
	eachBackoff(t, func(t *testing.T, l *lab, p protocol, _ string) {
		l.start(l.upstream("a", refusesFirst("429 \r\nRetry-After: 45")))
		l.get("/", "")
		for range 2 {
			got, took := l.timed(p, site, "")
			got.assertRefused(t, http.StatusTooManyRequests, "; paused; ")
			require.Equal(t, 10*time.Second, took)
		}
		got, took := l.timed(p, site, "")
		require.Equal(t, http.StatusOK, got.status)
		require.Equal(t, 25*time.Second, took, "what remains is worth the wait")
	})
}

func TestPause_ThatOutlastsTheWaitIsAnsweredInAnInterceptedTunnel(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a")...)
		l.pauseSite(10 * time.Minute)
		require.Equal(t, "590", l.crawler(intercepted).get("/").header.Get("Retry-After"))
	})
}

func TestPause_EndsALongWaitForTheRateAtOnce(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 0.05}]`)
		l.start(l.upstream("a", working))
		l.get("/", "")
		time.AfterFunc(15*time.Second, func() { l.pauseSite(time.Minute) })
		require.Equal(t, "60", l.get("/", "").header.Get("Retry-After"))
	})
}

func TestPause_IsListedWithoutTraffic(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 5}]`)
		l.start(l.upstream("a", working))
		require.InDelta(t, 5, l.siteView().RateLimit, 0)
		l.pauseSite(time.Minute)
		listed := l.Statistics(everything).Sites[0]
		require.WithinDuration(t, time.Now().Add(time.Minute), listed.PausedUntil, 0)
		require.InDelta(t, 2, listed.RateLimit, 0, "the slowdown")

		require.Empty(t, l.Statistics(sitestats.Query{Token: "ann", Limit: 1}).Sites)
		named := l.Statistics(sitestats.Query{Token: "ann", Site: "www." + site, Limit: 1}).Sites[0]
		require.Equal(t, listed.PausedUntil, named.PausedUntil)
		advance(time.Minute)
		require.Empty(t, l.Statistics(everything).Sites)
	})
}

func TestPause_OfExitsIsThatOfTheSiteOnceAllRest(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", backoff: exit}]`)
		l.start(l.upstream("a", refusesFirst(longRefusal)), l.upstream("b", refusesFirst(longRefusal)))
		l.get("/", "")
		require.Zero(t, l.siteView().PausedUntil)
		advance(time.Second)
		l.get("/", "")
		require.Equal(t, 599*time.Second, time.Until(l.siteView().PausedUntil))
	})
}

func TestUnpause_ReleasesWaitingRequestsOneAfterAnother(t *testing.T) {
	t.Parallel()
	eachBackoff(t, func(t *testing.T, l *lab, p protocol, backoff string) {
		l.start(l.upstream("a", refusesFirst(longRefusal)))
		l.get("/", "")
		want := v1.Unpaused{Site: site, Exits: 1, SlowedExits: 1}
		if backoff == "site" {
			want = v1.Unpaused{Site: site, PausedUntil: time.Now().Add(10 * time.Minute).UTC(), SpacingSeconds: 0.5}
		}
		var waiting []<-chan response
		for range 5 {
			waiting = append(waiting, l.send(p, ""))
		}
		served := func() (n int) {
			for _, w := range waiting {
				n += len(w)
			}
			return n
		}
		advance(time.Second)

		require.Equal(t, want, l.Unpause("www."+site))
		advance(time.Millisecond)
		require.Equal(t, 1, served())
		require.Zero(t, l.siteView().PausedUntil)
		require.Zero(t, l.siteView().RateLimit)
		advance(time.Second)
		require.Equal(t, 5, served())
		for _, w := range waiting {
			require.Equal(t, http.StatusOK, (<-w).status)
		}
		require.Equal(t, v1.Unpaused{Site: site}, l.Unpause(site))
	})
}

func TestUnpause_ResetsTheBackoffAndLetsANewRefusalPause(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*"}]`)
		l.start(l.upstream("a", respondsStatus(429)))
		for range 4 {
			advance(5 * time.Second)
			l.get("/", "")
		}
		require.Equal(t, 8*time.Second, time.Until(l.siteView().PausedUntil))
		l.Unpause(site)
		advance(time.Millisecond)
		l.get("/", "")
		require.Equal(t, time.Second, time.Until(l.siteView().PausedUntil))
		require.InDelta(t, 2, l.siteView().RateLimit, 0)
	})
}

func TestUnpause_ReleasesARequestInAnOpenTunnel(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		tunnel := l.openTunnel("")
		l.pauseSite(25 * time.Second)
		time.AfterFunc(time.Second, func() { l.Unpause(site) })
		start := time.Now()
		require.True(t, tunnel.echoes())
		require.Less(t, time.Since(start), 2*time.Second) // on the simulated clock
	})
}

// banList stands for the feedback workflow. It returns its whole list each time, as that does after any change.
type banList struct {
	mu   sync.Mutex
	bans []feedbackmsg.Ban
}

func (b *banList) SendFeedback(_ context.Context, batch feedbackmsg.Batch) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bans = append(b.bans, batch.Bans...)
	return nil
}

func (b *banList) Bans(context.Context, int64) (feedbackmsg.Snapshot, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	list := map[string]map[string]int64{}
	for _, ban := range b.bans {
		if list[ban.Domain] == nil {
			list[ban.Domain] = map[string]int64{}
		}
		list[ban.Domain][ban.Key] = ban.At.Add(time.Hour).Unix()
	}
	return feedbackmsg.Snapshot{Bans: list}, nil
}

// startSharing starts a gateway that exchanges pauses through list.
func (l *lab) startSharing(list *banList) *lab {
	l.opts.Bans = feedback.New(list, feedback.Options{Logger: l.opts.Logger, Clock: fleetview.SystemClock{}})
	l.start()
	go l.opts.Bans.Run(l.t.Context(), func() bool { return true })
	return l
}

func TestUnpause_ReachesOtherGatewaysAndLaterOnes(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		list := new(banList)
		l.startSharing(list)
		other := l.successor().startSharing(list)
		for range 2 { // a new refusal pauses again
			other.pauseSite(10 * time.Minute)
			advance(5 * time.Second)
			require.NotZero(t, l.Unpause(site).PausedUntil)
			advance(5 * time.Second)
			restarted := l.successor().startSharing(list)
			advance(5 * time.Second)
			for _, g := range []*lab{l, other, restarted} {
				require.Zero(t, g.siteView().PausedUntil)
			}
		}
	})
}

func TestUnpause_SurvivesARestartAndAnEditOfTheRules(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		dir := t.TempDir()
		l.start()
		_, stop := l.keepState(dir)
		refusal := feedback.RateLimit{Domain: "api." + site, At: time.Now(), RetryAfter: 10 * time.Minute}
		l.opts.Bans.TakeRateLimit(refusal)
		advance(10 * time.Second)
		copied := l.admission.SavePauses()
		l.Unpause(site)
		stop()

		next := l.successor()
		next.useSites(`[{match: "*", rate: 2}, {match: api.` + site + `, rate: 5}]`)
		next.start()
		next.keepState(dir)
		next.opts.Bans.TakeRateLimit(refusal) // as Temporal repeats it
		next.admission.RestorePauses(copied)  // as a gateway that is stopping passes it on
		require.Empty(t, next.Statistics(everything).Sites)
	})
}
