package gateway

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const pausesOnServerErrors = `[{match: "*", rate: 1, pauseStatus: [502, 503, 504]}]`

func (l *lab) isPaused() bool { return !l.siteView().PausedUntil.IsZero() }

func TestPauseStatus_IsNotAppliedToAnExitsOwnError(t *testing.T) {
	t.Parallel()
	for name, faulty := range map[string]behaviour{
		"a known page": squidError(http.StatusBadGateway, "ERR_ZERO_SIZE_OBJECT"),
		"a bare 502":   respondsStatus(http.StatusBadGateway),
		"a bare 504":   respondsStatus(http.StatusGatewayTimeout),
	} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(pausesOnServerErrors)
			exit := l.upstream("faulty", faulty)
			exit.Spec.Provider = "other"
			l.start(exit, l.upstream("a", working), l.upstream("b", working))
			for _, user := range []string{"", "provider-other"} {
				for range 9 {
					got := l.request(protocolHTTP, site, user)
					require.False(t, l.isPaused(), name)
					if got.status != http.StatusOK {
						require.NotContains(t, got.header.Get("Proxy-Status"), "pause-status", "which a client would report")
					}
				}
			}
			require.Zero(t, l.siteView().Failures["rateLimited"], name)
		})
	}
}

func TestPauseStatus_PausesASiteWhoseBackendIsDown(t *testing.T) {
	t.Parallel()
	for _, user := range []string{"", "session-1"} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(pausesOnServerErrors)
			exits := l.upstreams(working, "a", "b", "c")
			l.start(exits...)
			l.request(protocolHTTP, site, user)
			for _, u := range exits {
				u.set(respondsStatus(http.StatusBadGateway))
			}

			l.request(protocolHTTP, site, user)
			require.False(t, l.isPaused())
			for _, pause := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
				got := l.request(protocolHTTP, site, user)
				require.Contains(t, got.header.Get("Proxy-Status"), `pause-status="502 503 504"`)
				require.Equal(t, pause, time.Until(l.siteView().PausedUntil))
				advance(pause + time.Millisecond)
			}
		})
	}
}

func TestPauseStatus_IsAppliedAtOnceWhereNoExitCanBeMistakenForTheSite(t *testing.T) {
	t.Parallel()
	for rules, answer := range map[string]string{
		`[{match: "*", pauseStatus: [502]}]`:                "502 \r\nRetry-After: 5",
		`[{match: "*", pauseStatus: [502, 503]}]`:           "503 ",
		`[{match: "*", pauseStatus: [502], backoff: exit}]`: "502 ",
	} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(rules)
			l.start(l.upstream("a", refusesFirst(answer)))
			l.get("/", "")
			require.True(t, l.isPaused(), rules)
		})
	}
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.useSites(pausesOnServerErrors)
		l.handler = func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }
		l.start(l.exits("a")...)
		l.crawler(intercepted).get("/")
		require.True(t, l.isPaused(), "over TLS")
	})
}
