package gateway

import (
	"encoding/json"
	"maps"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

var everything = sitestats.Query{Limit: 100}

type outcomeCounts = map[string]int64

// outcomesOf returns the failures by cause, and the other requests as "ok".
func outcomesOf(traffic v1.Traffic) outcomeCounts {
	counts := maps.Clone(traffic.Failures)
	succeeded := traffic.Requests
	for _, n := range traffic.Failures {
		succeeded -= n
	}
	if succeeded != 0 {
		counts["ok"] = succeeded
	}
	return counts
}

func TestStatistics_ClassifyEachAttempt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		upstream behaviour
		want     outcomeCounts
	}{
		"served":        {working, outcomeCounts{"ok": 1}},
		"not found":     {respondsStatus(404), outcomeCounts{"ok": 1}},
		"forbidden":     {respondsStatus(403), outcomeCounts{"denied": 1}},
		"unauthorized":  {respondsStatus(401), outcomeCounts{"denied": 1}},
		"legal reasons": {respondsStatus(451), outcomeCounts{"denied": 1}},
		"a banStatus":   {respondsStatus(418), outcomeCounts{"denied": 1}},
		"rate limit":    {respondsStatus(429), outcomeCounts{"rateLimited": 1}},
		"server error":  {respondsStatus(500), outcomeCounts{"siteError": 1}},
		"site is down":  {squidError(503, "ERR_CONNECT_FAIL"), outcomeCounts{"siteError": 1}},
		"exit is down":  {nil, outcomeCounts{"exitError": 1}},
		"login refused": {requiresLogin(login{"a", "b"}), outcomeCounts{"exitError": 1}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.useSites(`[{match: "*", banStatus: [418]}]`)
				l.start(l.upstream("a", c.upstream))
				l.request(protocolHTTP, "www."+site, "")
				report := l.Statistics(everything)
				require.Equal(t, site, report.Sites[0].Name)
				require.Equal(t, c.want, outcomesOf(report.Sites[0].Traffic))
				require.Equal(t, c.want, outcomesOf(report.Sites[0].Exits[0]))
			})
		})
	}
}

func TestStatistics_CountSiteThatOutlastsItsClient(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		patience time.Duration
		want     outcomeCounts
		reason   string
	}{
		"timed out": {
			20 * time.Second, outcomeCounts{"siteError": 1}, "the client gave up after 20s without a response",
		},
		"changed its mind": {time.Second, outcomeCounts{"canceled": 1}, "the request was cancelled"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.start(l.upstream("a", failsFor(silent, site)))
				client := l.client()
				client.send("GET http://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\n\r\n")
				advance(c.patience)
				require.NoError(t, client.Close())
				advance(time.Minute)

				require.Equal(t, c.want, outcomesOf(l.Statistics(everything).Total))
				require.Equal(t, c.reason, l.latest(requestlog.Query{Limit: 1})[0].Attempts[0].Error)
			})
		})
	}
}

func TestStatistics_ShowTheExitThatFailoverHid(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.start(l.upstream("dead", nil), l.upstream("b", working))
		require.Equal(t, http.StatusOK, l.request(p, site, "").status)
		exits := l.Statistics(everything).Sites[0].Exits
		require.Equal(t, "default/dead", exits[0].Proxy)
		require.Equal(t, outcomeCounts{"exitError": 1}, outcomesOf(exits[0]))
		require.Equal(t, outcomeCounts{"ok": 1}, outcomesOf(exits[1]))
	})
}

func TestStatistics_CountRequestsThatGotNoExit(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useTokens("ann: scopes: [gateway]")
		l.start()
		l.request(p, site, "session-a:secret-ann")
		l.request(p, "stranger.invalid", "session-a:wrong")
		report := l.Statistics(everything)
		require.Equal(t, outcomeCounts{"notSent": 1}, outcomesOf(report.Total))
		require.Equal(t, "ann", report.Tokens[0].Name)
		require.Empty(t, report.Exits)
	})
}

func TestStatistics_CountTheBytesOfAnOpenTunnelOnce(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		c := l.openTunnel("")
		require.True(t, c.echoes())
		advance(maintenanceInterval)
		const greeting, ping = int64(len("a\n")), int64(len("ping\n"))
		total := l.Statistics(everything).Total
		require.Equal(t, []int64{ping, greeting + ping}, []int64{total.SentBytes, total.ReceivedBytes})

		require.True(t, c.echoes())
		require.NoError(t, c.Close())
		advance(time.Minute)
		require.Equal(t, map[string]int64{"local": greeting + 4*ping}, l.Statistics(everything).ProviderBytes)
	})
}

func TestStatistics_TimeTheSiteAndNotTheQueue(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 0.1}]`)
		l.start(l.upstream("a", siteThat(func(string, *http.Request) string { <-time.After(time.Second); return "" })))
		l.request(protocolHTTP, site, "")
		l.request(protocolConnect, site, "")
		total := l.Statistics(everything).Total
		require.Equal(t, []float64{1, 1}, []float64{total.MedianSeconds, total.P95Seconds})
	})
}

func TestStatistics_HaveNoNullWithoutTraffic(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start()
		for _, q := range []sitestats.Query{everything, {Site: site, Limit: 1}} {
			encoded, err := json.Marshal(l.Statistics(q))
			require.NoError(t, err)
			require.NotContains(t, string(encoded), "null")
		}
	})
}

func TestStatistics_IncludeReports(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useTokens("ann: scopes: [gateway]")
		a := l.upstream("a", working)
		l.start(a)
		c := l.openTunnel("session-a:secret-ann")
		for range 3 {
			require.True(t, c.echoes())
		}
		for _, kind := range []v1.ReportKind{v1.ReportCaptcha, v1.ReportRateLimited, v1.ReportSlow} {
			l.CountReport(l.opts.Tokens.Named("ann"), "www."+site, a.Status.EgressIP, kind)
		}
		exit := l.Statistics(sitestats.Query{Token: "ann", Site: "img." + site, Limit: 1}).Sites[0].Exits[0]
		require.Equal(t, "default/a", exit.Proxy)
		require.Equal(t, outcomeCounts{"ok": 1, "denied": 1, "rateLimited": 1}, outcomesOf(exit))
	})
}
