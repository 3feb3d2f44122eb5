package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// countingGateway reports a table as if it had started three hours before noon.
type countingGateway struct{ *sitestats.Table }

func (g countingGateway) Statistics(q sitestats.Query) v1.Statistics {
	r := g.Report(q)
	r.Since = noon.Add(-3 * time.Hour)
	for i := range r.Sites {
		if s := &r.Sites[i]; !s.FailingSince.IsZero() {
			s.FailingSince = noon.Add(-6 * time.Minute)
		}
	}
	return r
}

func (countingGateway) CountReport(*access.Grant, string, string, v1.ReportKind) {}

func (countingGateway) Requests(q requestlog.Query) (v1.GatewayRequestList, error) {
	return requestlog.New().List(q)
}

func (countingGateway) Unpause(host string) v1.Unpaused { return v1.Unpaused{Site: host} }

func (g countingGateway) handler() http.Handler {
	prices := &v1.ProviderPrices{Currency: "USD", Other: v1.InstancePrice{TrafficPerTB: new(100.0)}}
	return server.NewReportHandler(nil, server.Options{Statistics: g, Providers: func() (v1.ProviderList, bool) {
		return v1.ProviderList{Items: []v1.Provider{{Name: "gcp", Prices: prices}}}, true
	}})
}

func (g countingGateway) add(n int, token, site, exit string, outcome sitestats.Outcome) {
	s := sitestats.Sample{
		Token: token, Site: site, Exit: sitestats.Exit{ID: exit}, Outcome: outcome,
		Latency: 250 * time.Millisecond, Received: 1e6,
	}
	if _, host, inFleet := strings.Cut(exit, "203.0.113."); inFleet {
		s.Exit.Proxy, s.Exit.Provider = "default/shop-"+host, "gcp"
	}
	for range n {
		g.Add(s)
	}
}

func busyGateway() countingGateway {
	g := countingGateway{sitestats.New()}
	g.add(900, "prices", "shop.example", "203.0.113.7", sitestats.OK)
	g.add(1, "prices", "shop.example", "203.0.113.7", sitestats.SiteError)
	g.add(299, "prices", "shop.example", "203.0.113.8", sitestats.Denied)
	g.add(2000, "search", "news.example", "203.0.113.7", sitestats.OK)
	g.add(500, "search", "news.example", "static-ab", sitestats.OK)
	return g
}

func apiFlag(t *testing.T, h http.Handler) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return " --api " + s.URL
}

func runOnScreen(ctx context.Context, screen terminal.Screen, line string) (out, errOut string, code int) {
	var o, e bytes.Buffer
	cmd := NewCommand(Streams{Out: &o, Err: &e, OutScreen: func() terminal.Screen { return screen }},
		Deps{Now: func() time.Time { return noon }, Every: alwaysDue})
	cmd.SetArgs(strings.Fields(line))
	code = ExitCode(&e, cmd.ExecuteContext(ctx))
	return o.String(), e.String(), code
}

func TestTop_PrintsFailingSitesFirst(t *testing.T) {
	t.Parallel()
	out, errOut, code := runLine(t, nil, "top"+apiFlag(t, busyGateway().handler()))
	require.Zero(t, code, errOut)
	require.Equal(t, `Total in 3h: requests 3700, bytes 3.7 GB, cost 0.32 USD + unknown; 8% failed in the last 10m

SITE          REQUESTS  FAILED  CAUSE   SINCE  THROUGH         LATENCY  BYTES   COST                STATUSES  RATE
shop.example  1200      25%     denied  6m     203.0.113.8 +1  250 ms   1.2 GB  0.12 USD            -         20/s
news.example  2500      0%      -       -      -               250 ms   2.5 GB  0.20 USD + unknown  -         42/s
`, out)
}

func TestTop_PrintsOtherViews(t *testing.T) {
	t.Parallel()
	api := apiFlag(t, busyGateway().handler())
	for line, want := range map[string]string{
		"top Shop.Example":            `^SITE.*\nshop.*\n\nEXIT.*\n203.0.113.8 +299 +100%.*shop-8.*\n203.0.113.7 +901 .*\n$`,
		"top --by exit":               `\nEXIT.*\n203.0.113.8 .*\n203.0.113.7 +2901 .*\nstatic-ab .* unknown +-\n$`,
		"top --by token --sort bytes": `\nTOKEN.*\nsearch .*\nprices .*\n$`,
		"top --limit 1":               `\nshop.example .* 203.0.113.8… .*\nand 1 more`,
		"top -o wide":                 `COST +P95 +SENT +RECEIVED +STATUSES +RATE\n.* 250 ms +0 B +1.2 GB `,
		"top -o json":                 `"siteCount": 2`,
	} {
		out, errOut, code := runLine(t, nil, line+api)
		require.Zero(t, code, errOut)
		require.Regexp(t, want, out, line)
	}
}

func TestTop_SaysThatGatewayIsEmpty(t *testing.T) {
	t.Parallel()
	api := apiFlag(t, countingGateway{sitestats.New()}.handler())
	out, _, code := runLine(t, nil, "top"+api)
	require.Zero(t, code)
	require.Equal(t, "no traffic since counting began 3h ago\n", out)
	out, _, _ = runLine(t, nil, "top -o json"+api)
	var s v1.Statistics
	require.NoError(t, json.Unmarshal([]byte(out), &s))
	require.Equal(t, []v1.SiteTraffic{}, s.Sites)
	_, errOut, code := runLine(t, nil, "top shop.example"+api)
	require.Equal(t, exitNotFound, code)
	require.Contains(t, errOut, "no traffic to shop.example")
}

func TestTop_NamesTheFix(t *testing.T) {
	t.Parallel()
	api := apiFlag(t, server.NewReportHandler(nil, server.Options{}))
	for line, want := range map[string]string{
		"top": "ask a gateway's port", "top --by pool": "site, exit, token", "top --sort cost": "failures, requests",
		"top --limit 0": "1 to 500", "top --limit 501": "1 to 500", "top -w -o json": "requires -o table",
		"top a.test --by token": "omit --by", "top a/b": "not a host name", "top -n shop": "omit -n",
	} {
		_, errOut, code := runLine(t, nil, line+api)
		require.NotZero(t, code, line)
		require.Equal(t, line != "top", code == exitUsage, line)
		require.Contains(t, errOut, want, line)
	}
}

func TestTop_FitsScreenAndEscapesNames(t *testing.T) {
	t.Parallel()
	g := busyGateway()
	g.add(1, "prices", "\x1b[31m\x1b]0;x\a"+strings.Repeat("w", 240), "203.0.113.200", sitestats.RateLimited)
	out, errOut, code := runOnScreen(t.Context(), terminal.Screen{Width: 120}, "top"+apiFlag(t, g.handler()))
	require.Zero(t, code, errOut)
	require.NotRegexp(t, "[\x1b\a]", out)
	require.Regexp(t, `w… .*rate limited .*203.0.113.200 `, out)
	require.Contains(t, out, " 0.20 USD + unknown ")
	for line := range strings.SplitSeq(out, "\n") {
		require.LessOrEqual(t, utf8.RuneCountInString(line), 120, line)
	}
}

func TestTop_WatchOutlastsOutage(t *testing.T) {
	t.Parallel()
	watch := func(screen terminal.Screen) (out, errOut string) {
		ctx, interrupt := context.WithCancel(t.Context())
		g := busyGateway()
		var polls atomic.Int32
		api := apiFlag(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch polls.Add(1) {
			case 2:
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			case 3:
				g.add(1, "search", "news.example", "static-ab", sitestats.OK)
			case 5:
				interrupt()
			}
			g.handler().ServeHTTP(w, r)
		}))
		out, errOut, code := runOnScreen(ctx, screen, "top --watch"+api)
		require.Zero(t, code, errOut)
		return out, errOut
	}
	out, errOut := watch(terminal.Screen{})
	require.Regexp(t, `^SITE.*\nshop.example .*\nnews.example +2500 .*\nnews.example +2501 .*\n$`, out)
	require.Regexp(t, `503.*retrying`, errOut)
	out, _ = watch(terminal.Screen{Width: 120})
	require.Regexp(t, `(?s)requests 3700.*requests 3700.*503.*requests 3701`, out)
}
