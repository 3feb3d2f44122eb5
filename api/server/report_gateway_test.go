package server_test

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
)

// gatewayOptions returns the options of a process with a gateway, before its view has loaded.
func gatewayOptions(t *testing.T) (*fixture, server.Options) {
	t.Helper()
	draining := running("default", "draining", "203.0.113.20")
	draining.Status.Phase, draining.Status.DrainUntil = v1.PhaseDeleting, epoch.Add(time.Minute)
	nat := running("default", "nat", "10.0.0.1")
	nat.Status.EgressIP = "203.0.113.8" // shared with b
	s := newFixture(append(sampleProxies(), draining, nat)...)
	path := filepath.Join(t.TempDir(), "list.csv")
	require.NoError(t, os.WriteFile(path, []byte("ip,port,tier\n192.0.2.1,8080,gold\n192.0.2.2,8080,tin\n"), 0o600))
	logger := slog.New(slog.DiscardHandler)
	list, err := proxylist.Open(path, proxylist.Options{Logger: logger})
	require.NoError(t, err)
	pins := map[string][2]string{
		"cart": {"default/a", "203.0.113.7"}, "replaced": {"default/a", "203.0.113.99"},
		"deleted": {"default/gone", "203.0.113.99"}, "bought": {list.Entries()[0].ID},
		"reused": {"default/gone", "203.0.113.7"},
	}
	opts := server.Options{
		Logger: logger, Clock: s.clock, Keys: replicaKeys(), List: list,
		View: fleetview.New(s.fleet, fleetview.Options{Logger: logger, Clock: s.clock}),
		Sessions: func(_ *access.Grant, id string) (string, string, bool) {
			pin, ok := pins[id]
			return pin[0], pin[1], ok
		},
	}
	s.server = newServer(s.fleet, opts)
	return s, opts
}

func reportRequest(t *testing.T, token string, report v1.Report) *http.Request {
	t.Helper()
	report.Domain, report.Kind = "example.com", cmp.Or(report.Kind, v1.ReportBanned)
	body, err := json.Marshal(report)
	require.NoError(t, err)
	r := httptest.NewRequestWithContext(t.Context(), "POST", "http://127.0.0.1"+reportPath, bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+secretOf(token))
	return r
}

func serveReport(t *testing.T, h http.Handler, r *http.Request) (status int, result v1.Reported) {
	t.Helper()
	resp := httptest.NewRecorder()
	h.ServeHTTP(resp, r)
	require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &result))
	return resp.Code, result
}

// sentReports describes what reaches the feedback workflow.
func (s *fixture) sentReports(t *testing.T) (sent string) {
	t.Helper()
	s.server.SendReports(t.Context())
	for _, batch := range s.fleet.batches {
		for _, r := range batch.Reports {
			sent += "report " + r.Name
		}
		for _, ban := range batch.Bans {
			if strings.Contains(ban.Key, "@") {
				ban.Key = "session"
			}
			sent += "ban " + ban.Key
		}
	}
	return sent
}

func TestReport_ResolvesGatewayExits(t *testing.T) {
	t.Parallel()
	_, sample := gatewayOptions(t)
	gold, tin := sample.List.Entries()[0].ID, sample.List.Entries()[1].ID
	const header = `egressfleet; next-hop="default/a"; exit-ip="203.0.113.7"`
	for name, c := range map[string]struct {
		token  string
		report v1.Report
		status int
		sent   string
	}{
		"quoted name":      {"gateway", v1.Report{Proxy: `"default/a"`}, 200, "report a"},
		"IP":               {"gateway", v1.Report{Proxy: "203.0.113.7"}, 200, "report a"},
		"quoted IPv6":      {"gateway", v1.Report{Proxy: `"2001:DB8:0::7"`}, 200, "report v6"},
		"shared IP":        {"gateway", v1.Report{Proxy: "203.0.113.8"}, 200, "ban 203.0.113.8"},
		"unknown IP":       {"gateway", v1.Report{Proxy: "203.0.113.99"}, 404, ""},
		"hidden IP":        {"crawl-only", v1.Report{Proxy: "203.0.113.7"}, 404, ""},
		"header":           {"gateway", v1.Report{Proxy: header}, 200, "report a"},
		"header line":      {"gateway", v1.Report{Proxy: "proxy-status: " + header + "\r\n"}, 200, "report a"},
		"outdated header":  {"gateway", v1.Report{Proxy: strings.Replace(header, ".7", ".99", 1)}, 200, ""},
		"reused IP":        {"gateway", v1.Report{Proxy: strings.Replace(header, "/a", "/gone", 1)}, 200, "ban 203.0.113.7"},
		"reused exit":      {"gateway", v1.Report{Sticky: "reused"}, 200, "ban 203.0.113.7"},
		"error header":     {"gateway", v1.Report{Proxy: `egressfleet; details="; next-hop=default/a"`}, 404, ""},
		"hidden header":    {"gold-only", v1.Report{Proxy: header}, 404, ""},
		"draining":         {"gateway", v1.Report{Proxy: "default/draining"}, 200, "ban 203.0.113.20"},
		"draining URL":     {"crawler", v1.Report{Proxy: "http://203.0.113.20:3128"}, 200, "ban 203.0.113.20"},
		"entry":            {"gold-only", v1.Report{Proxy: gold}, 200, "ban " + gold},
		"slow entry":       {"gateway", v1.Report{Proxy: gold, Kind: v1.ReportSlow}, 200, ""},
		"unknown entry":    {"gateway", v1.Report{Proxy: "static-0a"}, 404, ""},
		"entry, labels":    {"gold-only", v1.Report{Proxy: tin}, 404, ""},
		"entry, namespace": {"crawl-only", v1.Report{Proxy: gold}, 404, ""},
		"session":          {"gateway", v1.Report{Sticky: "cart"}, 200, "report a"},
		"session on entry": {"gateway", v1.Report{Sticky: "bought"}, 200, "ban " + gold},
		"replaced exit":    {"gateway", v1.Report{Sticky: "replaced"}, 200, "ban 203.0.113.99"},
		"deleted exit":     {"gateway", v1.Report{Sticky: "deleted"}, 200, "ban 203.0.113.99"},
		"moved session":    {"gateway", v1.Report{Sticky: "cart", EgressIP: "2001:db8::7"}, 200, "report v6"},
		"session, bad IP":  {"gateway", v1.Report{Sticky: "cart", EgressIP: "192.0.2.9"}, 200, ""},
		"hidden session":   {"gold-only", v1.Report{Sticky: "cart"}, 200, ""},
		"unknown session":  {"gateway", v1.Report{Sticky: "other"}, 200, "ban session"},
		"unknown and slow": {"gateway", v1.Report{Sticky: "other", Kind: v1.ReportSlow}, 200, ""},
		"no gateway scope": {"crawler", v1.Report{Sticky: "cart"}, 422, ""},
		"unknown token":    {"nobody", v1.Report{Sticky: "cart"}, 401, ""},
	} {
		for _, port := range []string{"api", "gateway"} {
			t.Run(name+" on "+port, func(t *testing.T) {
				t.Parallel()
				s, opts := gatewayOptions(t)
				s.server.Refresh(t.Context())
				handler := s.server.Handler()
				if port == "gateway" {
					handler = server.NewReportHandler(opts.View.Bans(), opts)
				}
				status, result := serveReport(t, handler, reportRequest(t, c.token, c.report))
				require.Equal(t, c.status, status)
				require.Equal(t, c.sent, s.sentReports(t))
				require.Equal(t, c.sent == "ban session", result.Forwarded)
				require.Equal(t, c.sent != "" && !result.Forwarded, result.Counted)
				require.Equal(t, result.Counted, !result.BannedUntil.IsZero())
				if c.token == "gateway" {
					require.Nil(t, result.Proxy, "a gateway token sees no address")
				}
			})
		}
	}
}

func TestReport_WithoutGatewayGuessesNothing(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	_, result := serveReport(t, s.server.Handler(), reportRequest(t, "admin", v1.Report{Sticky: "cart"}))
	require.Equal(t, v1.Reported{Version: "v1", GeneratedAt: epoch, Forwarded: true}, result)
	for token, want := range map[string]int{"gateway": 200, "gold-only": 404, "crawl-only": 404} {
		status, _ := serveReport(t, s.server.Handler(), reportRequest(t, token, v1.Report{Proxy: "static-0a"}))
		require.Equal(t, want, status, token)
	}
}

func TestReport_WithoutListPointsLabelledTokenToGateway(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	for token, want := range map[string]string{"gold-only": "the gateway's port", "crawl-only": "not a known proxy"} {
		resp := httptest.NewRecorder()
		s.server.Handler().ServeHTTP(resp, reportRequest(t, token, v1.Report{Proxy: "static-0a"}))
		require.Contains(t, resp.Body.String(), want)
	}
}

func TestReportHandler_AcceptsReportsDuringOutage(t *testing.T) {
	t.Parallel()
	s, opts := gatewayOptions(t)
	handler := server.NewReportHandler(opts.View.Bans(), opts)
	status, _ := serveReport(t, handler, reportRequest(t, "admin", v1.Report{Proxy: "default/a"}))
	require.Equal(t, 503, status, "before the first load")
	s.server.Refresh(t.Context())
	s.clock.advance(10 * time.Minute)
	_, result := serveReport(t, handler, reportRequest(t, "admin", v1.Report{Proxy: "default/a"}))
	require.True(t, result.Counted && result.Stale)
	require.Nil(t, result.Proxy)
}

func TestReportHandler_WorksWithoutTemporalOrTokens(t *testing.T) {
	t.Parallel()
	_, opts := gatewayOptions(t)
	opts.View, opts.Keys = nil, nil
	bans := feedback.New(nil, feedback.Options{Logger: opts.Logger, Clock: opts.Clock})
	handler, id := server.NewReportHandler(bans, opts), opts.List.Entries()[0].ID
	for name, c := range map[string]struct {
		change func(*http.Request)
		status int
	}{
		"DNS rebinding": {func(r *http.Request) { r.Host = "evil.example" }, 403},
		"cross-site":    {func(r *http.Request) { r.Header.Set("Origin", "https://evil.example") }, 403},
		"form":          {func(r *http.Request) { r.Header.Set("Content-Type", "text/plain") }, 415},
		"another route": {func(r *http.Request) { r.Method, r.URL.Path = "GET", "/v1/discovery" }, 404},
	} {
		r := reportRequest(t, "", v1.Report{Sticky: "bought"})
		c.change(r)
		status, _ := serveReport(t, handler, r)
		require.Equal(t, c.status, status, name)
	}
	require.False(t, bans.For("example.com")(id))
	for report, want := range map[v1.Report]int{
		{Sticky: "bought"}: 200, {Sticky: "other"}: 404, {Proxy: "default/a"}: 404,
	} {
		status, _ := serveReport(t, handler, reportRequest(t, "", report))
		require.Equal(t, want, status, report)
	}
	require.True(t, bans.For("example.com")(id))
}

func TestReportHandler_TimesOutSlowBody(t *testing.T) {
	t.Parallel()
	_, opts := gatewayOptions(t)
	opts.Keys, opts.Limits.Read = nil, time.Millisecond
	gateway := httptest.NewServer(server.NewReportHandler(opts.View.Bans(), opts))
	defer gateway.Close()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", gateway.Listener.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(30*time.Second)))
	_, err = fmt.Fprintf(conn,
		"POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n{", reportPath)
	require.NoError(t, err)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)
	require.Equal(t, http.StatusRequestTimeout, resp.StatusCode)
}

func TestReport_HoldsTheRefusalOfASignedRequestAgainstNoExit(t *testing.T) {
	t.Parallel()
	const header = `egressfleet; next-hop="default/a"; exit-ip="203.0.113.7"`
	for name, c := range map[string]struct {
		report    v1.Report
		ruleSigns bool
		sent      string
	}{
		"by its header":           {v1.Report{Proxy: header + "; signed"}, false, ""},
		"by the site's rule":      {v1.Report{Sticky: "cart", Kind: v1.ReportCaptcha}, true, ""},
		"an unsigned request":     {v1.Report{Proxy: header}, true, "report a"},
		"in an upstream's header": {v1.Report{Proxy: "other; signed, " + header}, false, "report a"},
		"a timeout":               {v1.Report{Proxy: header + "; signed", Kind: v1.ReportTimeout}, true, "report a"},
	} {
		s, opts := gatewayOptions(t)
		opts.Signs = func(_ *access.Grant, host string) bool { return c.ruleSigns && host == "example.com" }
		s.server = newServer(s.fleet, opts)
		opts.View.Refresh(t.Context())
		status, result := serveReport(t, s.server.Handler(), reportRequest(t, "admin", c.report))
		require.Equal(t, http.StatusOK, status, name)
		require.Equal(t, c.sent, s.sentReports(t), name)
		if c.sent == "" {
			require.Nil(t, result.Proxy, name)
			require.Zero(t, result.BannedUntil, name)
		}
	}
}

func TestReport_RateLimitOfASignedRequestPausesTheWholeSite(t *testing.T) {
	t.Parallel()
	const header = `egressfleet; next-hop="default/a"; exit-ip="203.0.113.7"`
	for proxy, wantExit := range map[string]string{header: "203.0.113.7", header + "; signed": ""} {
		s, opts := gatewayOptions(t)
		opts.View.Refresh(t.Context())
		var pausedExits []string
		opts.View.Bans().OnRateLimit(func(l feedback.RateLimit) { pausedExits = append(pausedExits, l.Exit) })
		request := reportRequest(t, "admin", v1.Report{Proxy: proxy, Kind: v1.ReportRateLimited})
		status, _ := serveReport(t, s.server.Handler(), request)
		require.Equal(t, http.StatusOK, status, proxy)
		require.Equal(t, []string{wantExit}, pausedExits, proxy)
	}
}
