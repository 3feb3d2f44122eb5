package server_test

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

// countingGateway has real statistics, and records the reports that it is told to count.
type countingGateway struct {
	*sitestats.Table
	requests          *requestlog.Log
	reports, unpaused []string
}

func (g *countingGateway) Statistics(q sitestats.Query) v1.Statistics { return g.Report(q) }

func (g *countingGateway) CountReport(grant *access.Grant, domain, exit string, kind v1.ReportKind) {
	g.reports = append(g.reports, grant.Name+" "+domain+" "+exit+" "+string(kind))
}

func (g *countingGateway) Requests(q requestlog.Query) (v1.GatewayRequestList, error) {
	return g.requests.List(q)
}

func (g *countingGateway) Unpause(host string) v1.Unpaused {
	g.unpaused = append(g.unpaused, host)
	return v1.Unpaused{Site: host}
}

// sampleGateway has carried a site for each of three tokens: a denied, a busy and a large one.
func sampleGateway() *countingGateway {
	g := &countingGateway{Table: sitestats.New(), requests: requestlog.New()}
	a := sitestats.Exit{ID: "203.0.113.7", Proxy: "default/a", Provider: "gcp"}
	v6 := sitestats.Exit{ID: "2001:db8::7", Proxy: "crawl/v6", Provider: "gcp"}
	g.Add(sitestats.Sample{
		Token: "gateway", Site: "denied.test", Exit: a, Outcome: sitestats.Denied, Latency: time.Second / 4,
		Sent: 1e9, Received: 1e9,
	})
	for range 3 {
		g.Add(sitestats.Sample{Token: "crawl-only", Site: "busy.test", Exit: v6, Outcome: sitestats.OK, Received: 1e9})
	}
	g.Add(sitestats.Sample{
		Token: "admin", Site: "large.test", Exit: sitestats.Exit{ID: "static-ab"}, Outcome: sitestats.OK, Received: 9e9,
	})
	return g
}

// sitesFixture returns the handlers of the API and of the gateway's port. Only the provider check has prices.
func sitesFixture(t *testing.T, g *countingGateway) (*fixture, map[string]http.Handler) {
	t.Helper()
	s, opts := gatewayOptions(t)
	s.fleet.checks = map[string]v1.ProviderCheck{"gcp": {Prices: pricesFrom("an API", 9)}}
	opts.Statistics, opts.LastChecks = g, s.fleet.LastChecks
	s.server = newServer(s.fleet, opts)
	return s, map[string]http.Handler{
		"API": s.server.Handler(), "gateway": server.NewReportHandler(opts.View.Bans(), opts),
	}
}

func getAs(t *testing.T, h http.Handler, token, target string) *httptest.ResponseRecorder {
	t.Helper()
	r, resp := httptest.NewRequestWithContext(t.Context(), "GET", target, nil), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+secretOf(token))
	h.ServeHTTP(resp, r)
	return resp
}

func statisticsAs(t *testing.T, h http.Handler, token, query string) (s v1.Statistics) {
	t.Helper()
	resp := getAs(t, h, token, "/v1/sites"+query)
	require.Equal(t, 200, resp.Code, resp.Body)
	require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &s))
	return s
}

// withTraffic sets up a golden case. The statistics are taken on a fake clock.
func withTraffic(s *fixture, t *testing.T) {
	g := recordedGateway{t: t}
	s.providers.Items[0].Prices = pricesFrom("an API", 9)
	s.server = newServer(s.fleet, server.Options{
		Clock: s.clock, Statistics: &g, Providers: func() (v1.ProviderList, bool) { return *s.providers, true },
	})
}

type recordedGateway struct {
	countingGateway
	t *testing.T
}

func (g *recordedGateway) Statistics(q sitestats.Query) (report v1.Statistics) {
	synctest.Test(g.t, func(*testing.T) { report = sampleGateway().Report(sitestats.Query{Limit: 1, Price: q.Price}) })
	return report
}

func TestSites_SelectsAndOrders(t *testing.T) {
	t.Parallel()
	_, handlers := sitesFixture(t, sampleGateway())
	for query, want := range map[string]string{
		"?limit=1": "denied.test", "?limit=1&order=Requests": "busy.test", "?limit=1&order=bytes": "large.test",
		"?site=Busy.TEST.": "busy.test",
	} {
		for port, h := range handlers {
			sites := statisticsAs(t, h, "viewer", query).Sites
			require.Len(t, sites, 1, "%s %s", port, query)
			require.Equal(t, want, sites[0].Name, "%s %s", port, query)
		}
	}
}

func TestSites_TokenSeesOnlyItsOwnTraffic(t *testing.T) {
	t.Parallel()
	_, handlers := sitesFixture(t, sampleGateway())
	for port, h := range handlers {
		require.Equal(t, 403, getAs(t, h, "crawler", "/v1/sites").Code, "the discovery scope")
		require.EqualValues(t, 5, statisticsAs(t, h, "viewer", "").Total.Requests)
		for token, want := range map[string]struct {
			requests int64
			others   string
		}{
			"gateway":    {1, `busy|large|db8|static|crawl|admin`},
			"crawl-only": {3, `denied|large|203\.0|static|default/|gateway\b|admin`},
			"gold-only":  {0, `\.test|db8|203\.0|static|USD`},
		} {
			s := statisticsAs(t, h, token, "")
			require.Equal(t, token, s.Token, port)
			require.Equal(t, want.requests, s.Total.Requests, "%s %s", port, token)
			require.NotRegexp(t, want.others, getAs(t, h, token, "/v1/sites").Body.String(), "%s %s", port, token)
			require.Empty(t, statisticsAs(t, h, token, "?site=large.test").Sites)
		}
	}
}

func TestSites_AreServedWithoutTemporal(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*fakeFleet){
		"down": func(f *fakeFleet) { f.fail = fleet.ErrUnavailable }, "frozen": func(f *fakeFleet) { f.hang = true },
	} {
		for _, port := range []string{"API", "gateway"} {
			synctest.Test(t, func(t *testing.T) {
				s, handlers := sitesFixture(t, sampleGateway())
				total := func(change func(*fakeFleet)) v1.Traffic {
					s.fleet.set(change)
					s.clock.advance(time.Minute)
					start := time.Now() // on the fake clock
					total := statisticsAs(t, handlers[port], "viewer", "").Total
					require.Less(t, time.Since(start), time.Second/2, "%s %s", name, port)
					<-time.After(time.Minute) // ends the refresh
					return total
				}
				unknown := total(fault)
				require.Empty(t, unknown.Cost)
				require.Equal(t, int64(14e9), unknown.UnpricedBytes)
				known := total(func(f *fakeFleet) { f.fail, f.hang = nil, false })
				require.InDelta(t, 0.45, known.Cost["USD"], 1e-9)
				require.Equal(t, int64(9e9), known.UnpricedBytes, "the list entry")
				require.Equal(t, known.Cost, total(fault).Cost, "the last prices are kept")
			})
		}
	}
}

func TestReport_IsCountedOnceIfAccepted(t *testing.T) {
	t.Parallel()
	for want, report := range map[string]v1.Report{
		"203.0.113.7 banned":      {Proxy: "default/a"},
		"203.0.113.7 rateLimited": {Sticky: "cart", Kind: v1.ReportRateLimited},
		" banned":                 {Proxy: "default/a", EgressIP: "203.0.113.99"}, // its former instance
		"":                        {Proxy: "default/absent"},
	} {
		for _, port := range []string{"API", "gateway"} {
			g := sampleGateway()
			s, handlers := sitesFixture(t, g)
			s.server.Refresh(t.Context())
			handlers[port].ServeHTTP(httptest.NewRecorder(), reportRequest(t, "gateway", report))
			if want == "" {
				require.Empty(t, g.reports, port)
			} else {
				require.Equal(t, []string{"gateway example.com " + want}, g.reports, port)
			}
		}
	}
}

func TestPages_ShowVisibleSitesAsText(t *testing.T) {
	t.Parallel()
	g := sampleGateway()
	g.Add(sitestats.Sample{Token: "crawl-only", Site: `"><i>site`, Outcome: sitestats.NotSent})
	s, handlers := sitesFixture(t, g)
	page := func(token, path string) string { return getAs(t, handlers["API"], token, path).Body.String() }
	require.Contains(t, page("viewer", "/sites"), "denied.test", "before the fleet has loaded")
	s.server.Refresh(t.Context())
	for _, path := range []string{"/", "/sites"} {
		body := page("crawl-only", path)
		require.Contains(t, body, "&lt;i&gt;site", path)
		require.NotRegexp(t, `<i>|denied\.test|large\.test|static-ab|14 GB`, body, path)
		require.Contains(t, page("viewer", path), "14 GB", path)
	}
	require.Contains(t, page("crawl-only", "/sites?site=denied.test"), "No traffic to this site")
	require.Contains(t, page("gold-only", "/sites"), "No traffic yet")
	require.Regexp(t, `(?s)1 of 4.*href="/sites\?limit=500&amp;order=bytes">Show more.*large\.test`,
		page("viewer", "/sites?limit=1&order=bytes"))
	require.Contains(t, page("viewer", "/sites?order=cost"), "is not one of failures, requests, bytes")
	require.Equal(t, 403, getAs(t, handlers["API"], "gateway", "/sites").Code)
}

func TestRequests_TokenSeesOnlyItsOwn(t *testing.T) {
	t.Parallel()
	g := sampleGateway()
	for _, token := range []string{"", "gateway", "crawl-only"} {
		g.requests.Add(&requestlog.Entry{Token: token, Host: "shop.test", Failed: token == ""})
	}
	_, handlers := sitesFixture(t, g)
	for port, h := range handlers {
		for _, c := range []struct {
			token, query string
			want         int
		}{
			{"viewer", "", 3},
			{"viewer", "?failed=true", 1},
			{"viewer", "?limit=2", 2},
			{"viewer", "?site=SHOP.test", 3},
			{"viewer", "?site=news.test", 0},
			{"gateway", "", 1},
			{"crawl-only", "", 1},
			{"gold-only", "", 0},
		} {
			resp := getAs(t, h, c.token, "/v1/requests"+c.query)
			require.Equal(t, 200, resp.Code, resp.Body)
			var list v1.GatewayRequestList
			require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &list))
			require.Len(t, list.Items, c.want, "%s %v", port, c)
		}
		require.Equal(t, 403, getAs(t, h, "crawler", "/v1/requests").Code, "the discovery scope")
		for field, target := range map[string]string{
			"after": "/v1/requests?after=7", "limit": "/v1/requests?limit=1001", "site": "/v1/requests?site=a/b",
			"proxy": "/v1/sites?proxy=a",
		} {
			require.Contains(t, getAs(t, h, "viewer", target).Body.String(), `"field":"`+field+`"`, port)
		}
	}
}

func TestUnpause_NeedsAnUnrestrictedWriterAndIsAudited(t *testing.T) {
	t.Parallel()
	for _, port := range []string{"API", "gateway"} {
		var log bytes.Buffer
		g := sampleGateway()
		s, opts := gatewayOptions(t)
		opts.Statistics = g
		opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
		h := server.NewReportHandler(opts.View.Bans(), opts)
		if port == "API" {
			h = newServer(s.fleet, opts).Handler()
		}
		for token, want := range map[string]int{"viewer": 403, "gateway": 403, "gold-only": 403, "editor": 200} {
			body := strings.NewReader(`{"site": "WWW.shop.test"}`)
			r := httptest.NewRequestWithContext(t.Context(), "POST", "/v1/sites/unpause", body)
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set("Authorization", "Bearer "+secretOf(token))
			resp := httptest.NewRecorder()
			h.ServeHTTP(resp, r)
			require.Equal(t, want, resp.Code, "%s %s", port, token)
		}
		require.Equal(t, []string{"www.shop.test"}, g.unpaused, port)
		require.Regexp(t, `msg=audit who=editor .* status=200 site=www.shop.test`, log.String(), port)
		require.Regexp(t, `msg=audit who=gold-only .* status=403 .* site=www.shop.test`, log.String(), port)
	}
}
