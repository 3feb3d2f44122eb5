package gateway

import (
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
)

// servesOneEvery is a site that answers 429 to an exit whose last page is more recent than spacing.
func servesOneEvery(spacing time.Duration) behaviour {
	var mu sync.Mutex
	servedAt := map[*testUpstream]time.Time{}
	return httpProxy(func(u *testUpstream, c net.Conn, _ *http.Request) {
		status := http.StatusTooManyRequests
		mu.Lock()
		if time.Since(servedAt[u]) >= spacing {
			servedAt[u] = time.Now()
			status = http.StatusOK
		}
		mu.Unlock()
		_, _ = fmt.Fprintf(c, "HTTP/1.1 %d X\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", status)
	})
}

func (l *lab) crawlNewPagesFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		c := l.client()
		c.roundTrip(plainRequest("GET", site, fmt.Sprint("/", time.Now().UnixNano())))
		require.NoError(l.t, c.Close())
	}
}

func TestSlowdown_IsToldOnceItHasLastedAndUntilItIsEnded(t *testing.T) {
	t.Parallel()
	for _, backoff := range []string{"site", "exit"} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(`[{match: "*", rate: 1, backoff: ` + backoff + `}]`)
			l.start(l.upstreams(servesOneEvery(15*time.Second), "a", "b")...)
			port := new(runport.Port)
			go l.NoteSlowdowns(t.Context(), port)

			l.crawlNewPagesFor(4 * time.Minute)
			require.Empty(t, l.problemsOfKind(v1.ProblemSiteSlowed))
			require.Empty(t, port.Take().Slowdowns)

			l.crawlNewPagesFor(6 * time.Minute)
			require.Len(t, l.problemsOfKind(v1.ProblemSiteSlowed), 1, backoff)
			require.Regexp(t, `is still slowed to one request every [\d.]+s, from 1/s, .* 429\n.*wears off`,
				l.awaitExit(new(runport.Port)).after(time.Second).warning)

			ended := l.Unpause(site)
			require.Equal(t, backoff == "site", ended.SpacingSeconds > 0)
			require.Equal(t, backoff == "exit", ended.SlowedExits == 2)
			require.Empty(t, l.problemsOfKind(v1.ProblemSiteSlowed))
			require.Contains(t, port.Take().Slowdowns, site, "the summary still has it")
		})
	}
}

func TestSlowdown_IsNotToldIfItCostsTheCrawlLittle(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		backoff string
		limit   time.Duration
		exits   []string
	}{
		"a limit just below the rate": {"site", 4400 * time.Millisecond, []string{"a"}},
		"exits that add up":           {"exit", 18 * time.Second, []string{"a", "b", "c", "d"}},
	} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(`[{match: "*", rate: 0.25, backoff: ` + row.backoff + `}]`)
			l.start(l.upstreams(servesOneEvery(row.limit), row.exits...)...)
			l.crawlNewPagesFor(30 * time.Minute)
			require.NotEmpty(t, l.admission.Slowdowns(), name)
			require.Empty(t, l.problemsOfKind(v1.ProblemSiteSlowed), name)
		})
	}
}

func TestSlowdown_IsNamedToARequestThatGetsNoTurn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 1}]`)
		exit := l.upstream("a", servesOneEvery(15*time.Second))
		l.start(exit)
		l.crawlNewPagesFor(10 * time.Minute)
		exit.set(servesOneEvery(0))

		bodies := make([]string, 100)
		var clients sync.WaitGroup
		for i := range bodies {
			clients.Go(func() { bodies[i] = l.request(protocolHTTP, site, "").body })
		}
		clients.Wait()
		require.Contains(t, fmt.Sprint(bodies), "refusals have slowed it")
		require.NotContains(t, fmt.Sprint(bodies), "raise its limits")
	})
}

func TestSlowdown_IsHiddenFromATokenForOtherSites(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 1}]`)
		l.useTokens("all: scopes: [gateway]", "other: scopes: [gateway], sites: [other.invalid]")
		l.start(l.upstream("a", servesOneEvery(15*time.Second)))
		defer l.attach(new(runport.Port))()
		l.crawlNewPagesFor(10 * time.Minute)
		require.NotEmpty(t, l.describeSlowdowns(l.opts.Tokens.Named("all")))
		require.Empty(t, l.describeSlowdowns(l.opts.Tokens.Named("other")))
	})
}

func TestSlowChecks_ReturnASiteThatWasSlowForOverOneMinuteInFive(t *testing.T) {
	t.Parallel()
	const checksPerHour = int(time.Hour / slowdownCheckInterval)
	for oneIn, want := range map[int]bool{1: true, 4: true, 5: false, 20: false} {
		checks := slowChecks{}
		now := time.Now()
		isReturned := false
		for i := range checksPerHour {
			slowed := map[string]*v1.Slowdown{}
			if i%oneIn == 0 {
				slowed[site] = new(v1.Slowdown)
			}
			now = now.Add(slowdownCheckInterval)
			if checks.add(slowed, now)[site] != nil {
				isReturned = true
			}
		}
		require.Equal(t, want, isReturned, "slow at one check in %d", oneIn)

		checks.add(nil, now.Add(slowSiteWindow))
		require.Empty(t, checks)
	}
}
