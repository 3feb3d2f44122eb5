package server_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

const reportPath = "/v1/discovery/report"

// report sends a report and requires a 200.
func (s *fixture) report(t *testing.T, target, proxy, domain string, kind v1.ReportKind, fields ...string) v1.Reported {
	t.Helper()
	body := fmt.Sprintf(`{"proxy": %q, "domain": %q, "kind": %q%s}`, proxy, domain, kind, strings.Join(fields, ""))
	resp := s.do(t, "POST", target, body)
	require.Equal(t, 200, resp.Code, resp.Body)
	var r v1.Reported
	require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &r))
	return r
}

func (s *fixture) names(t *testing.T, target string, headers ...string) (names []string) {
	t.Helper()
	var list v1.Discovery
	resp := s.do(t, "GET", target, "", headers...)
	require.Equal(t, 200, resp.Code, resp.Body)
	require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &list))
	for _, e := range list.Proxies {
		names = append(names, e.Name)
	}
	return names
}

func TestReport_BansDomainAndSubdomains(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	r := s.report(t, reportPath, "http://203.0.113.7:3128", "Example.COM.", v1.ReportBanned)
	require.True(t, r.Counted)
	require.Equal(t, epoch.Add(time.Hour), r.BannedUntil)
	for domain, want := range map[string][]string{
		"": {"v6", "a", "b"}, "example.com": {"v6", "b"}, "EXAMPLE.com": {"v6", "b"}, "www.example.com.": {"v6", "b"},
		"a.b.example.com": {"v6", "b"}, "example.org": {"v6", "a", "b"}, "anexample.com": {"v6", "a", "b"},
	} {
		require.Equal(t, want, s.names(t, "/v1/discovery?for="+domain), domain)
	}
	s.clock.advance(time.Hour)
	s.server.Refresh(t.Context())
	require.Equal(t, []string{"v6", "a", "b"}, s.names(t, "/v1/discovery?for=example.com"), "the ban has expired")
}

func TestReport_RateLimitReachesTheGatewaysAndBansNothing(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	r := s.report(t, reportPath, "default/a", "example.com", v1.ReportRateLimited, `, "retryAfter": 2.5`)
	require.True(t, r.Counted)
	require.Nil(t, r.Proxy, "another proxy would bring the site the same load")
	require.Contains(t, s.names(t, "/v1/discovery?for=example.com"), "a")
	s.server.SendReports(t.Context())
	require.Empty(t, s.fleet.batches[0].Reports)
	require.Regexp(t, `^limit:203.0.113.7@\d+\+2500$`, s.fleet.batches[0].Bans[0].Key)
}

func TestReport_DeniedAndSiteErrorBanNothingAndCountAgainstNoProxy(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	for _, kind := range []v1.ReportKind{v1.ReportDenied, v1.ReportSiteError} {
		r := s.report(t, reportPath, "default/a", "example.com", kind, `, "count": 3`)
		require.False(t, r.Counted, "it has no gateway")
	}
	require.Contains(t, s.names(t, "/v1/discovery?for=example.com"), "a")
	s.server.SendReports(t.Context())
	require.Empty(t, s.fleet.batches)
}

func TestReport_BanAppliesToEveryFormat(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	s.report(t, reportPath, "crawl/v6", "www.example.com", v1.ReportCaptcha)
	s.report(t, reportPath, "203.0.113.8:3128", "www.example.com", v1.ReportBanned)
	for _, format := range []string{"json", "txt", "prometheus", "pac", "csv", "env"} {
		body := s.do(t, "GET", "/v1/discovery?for=www.example.com&format="+format, "").Body.String()
		require.Contains(t, body, "203.0.113.7", format)
		require.NotContains(t, body, "203.0.113.8", format)
		require.NotContains(t, body, "2001:db8::7", format)
	}
	for i := range 20 {
		target := fmt.Sprintf("/v1/discovery/pick?format=txt&for=www.example.com&sticky=%d", i)
		require.Equal(t, "http://203.0.113.7:3128\n", s.do(t, "GET", target, "").Body.String())
	}
}

func TestReport_ReturnsNextPick(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	for i := range 20 {
		key := fmt.Sprintf("account-%d", i)
		site := fmt.Sprintf("site-%d.example.com", i)
		pick := func() (p v1.Pick) {
			resp := s.do(t, "GET", "/v1/discovery/pick?for="+site+"&sticky="+key, "")
			require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &p))
			return p
		}
		first := pick().Proxy
		slow := s.report(t, reportPath, first.URL, site, v1.ReportSlow, `, "sticky": "`+key+`"`)
		require.NotEqual(t, first.Name, slow.Proxy.Name, "even without a ban")
		require.Zero(t, slow.BannedUntil)
		require.Equal(t, first.Name, pick().Proxy.Name)
		banned := s.report(t, reportPath, first.URL, site, v1.ReportBanned, `, "sticky": "`+key+`"`)
		require.Equal(t, slow.Proxy.Name, banned.Proxy.Name)
		require.Equal(t, banned.Proxy.Name, pick().Proxy.Name)
	}
}

func TestReport_ReachesFleetOnce(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	s.report(t, reportPath, "default/a", "example.com", v1.ReportBanned)
	s.report(t, reportPath, "default/a", "example.com", v1.ReportBanned, `, "egressIP": "::ffff:203.0.113.7"`)
	s.report(t, reportPath, "default/a", "bücher.example", v1.ReportTimeout)
	s.report(t, reportPath, "default/held", "example.com", v1.ReportSlow)
	gone := s.report(t, reportPath, "default/b", "example.com", v1.ReportBanned, `, "egressIP": "203.0.113.7"`)
	require.False(t, gone.Counted, "a different egress IP means an earlier instance")
	require.False(t, s.report(t, reportPath, "default/pending", "example.com", v1.ReportBanned).Counted)
	s.fleet.set(func(f *fakeFleet) { f.fail = fleet.ErrUnavailable })
	s.server.SendReports(t.Context())
	require.Empty(t, s.fleet.batches)
	s.fleet.set(func(f *fakeFleet) { f.fail = nil })
	s.server.SendReports(t.Context())
	s.server.SendReports(t.Context())
	report := func(name, ip, domain string, kind v1.ReportKind) feedbackmsg.Report {
		return feedbackmsg.Report{
			Provider: "gcp", Namespace: "default", Name: name, UID: "uid-" + name, CreatedAt: epoch, EgressIP: ip,
			Domain: domain, Kind: kind, At: epoch,
		}
	}
	require.Equal(t, []feedbackmsg.Batch{{Policy: feedback.DefaultPolicy(), Reports: []feedbackmsg.Report{
		report("a", "203.0.113.7", "example.com", v1.ReportBanned),
		report("a", "203.0.113.7", "xn--bcher-kva.example", v1.ReportTimeout),
		report("held", "203.0.113.9", "example.com", v1.ReportSlow),
	}}}, s.fleet.batches)
}

func TestReport_HonoursTokenRestrictions(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	send := func(token, proxy string) *httptest.ResponseRecorder {
		body := `{"proxy": "` + proxy + `", "domain": "example.com", "kind": "banned"}`
		return s.do(t, "POST", reportPath, body, authAs(token)...)
	}
	require.Equal(t, 200, send("crawler", "default/a").Code)
	require.Equal(t, 200, send("crawl-only", "crawl/v6").Code)
	for _, proxy := range []string{"default/a", "http://203.0.113.7:3128", "default/nobody"} {
		require.Equal(t, apiError{404, "not-found", "proxy", strings.TrimPrefix(proxy, "http://")},
			parseError(t, send("crawl-only", proxy)))
		require.Equal(t, 404, send("gold-only", proxy).Code)
	}
	require.NotContains(t, s.log.String(), `"msg":"audit"`, "reports are not audited")
	require.NotContains(t, s.log.String(), "example.com")
}

func TestReport_BanWakesLongPoll(t *testing.T) {
	t.Parallel()
	l := startServer(t, newFixture(sampleProxies()...), server.Limits{})
	l.tick(t)
	const target = "/v1/discovery?format=txt&for=example.com&wait=30s"
	etag := l.etag(t, target)
	responses := l.get(t, target, "If-None-Match", etag)
	l.awaitWaiter(t)
	l.report(t, reportPath, "default/a", "example.com", v1.ReportBanned)
	l.tick(t)
	resp := receive(t, responses)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, "http://[2001:db8::7]:3128\nhttp://203.0.113.8:3128\n", string(body))
}

func TestReport_RejectsInvalidBody(t *testing.T) {
	t.Parallel()
	body := func(proxy, domain, kind, fields string) string {
		return fmt.Sprintf(`{"proxy": %q, "domain": %q, "kind": %q%s}`, proxy, domain, kind, fields)
	}
	const a, site = "default/a", "example.com"
	for name, c := range map[string]struct {
		body string
		want apiError
	}{
		"no body":         {"", malformed},
		"empty object":    {`{}`, invalid("proxy", "")},
		"unknown field":   {body(a, site, "slow", `, "url": "x"`), apiError{400, "unknown-field", "url", ""}},
		"a number":        {`{"proxy": 7, "domain": "example.com", "kind": "slow"}`, wrongType("proxy", hidden)},
		"no domain":       {body(a, "", "slow", ""), invalid("domain", "")},
		"a URL":           {body(a, "https://example.com/", "slow", ""), invalid("domain", "https://example.com/")},
		"a port":          {body(a, "example.com:443", "slow", ""), invalid("domain", "example.com:443")},
		"a dot":           {body(a, ".", "slow", ""), invalid("domain", ".")},
		"an empty label":  {body(a, "a..example.com", "slow", ""), invalid("domain", "a..example.com")},
		"public suffix":   {body(a, "com", "banned", ""), invalid("domain", "com")},
		"a long domain":   {body(a, long+".com", "slow", ""), invalid("domain", cut80)},
		"count too high":  {body(a, site, "denied", `, "count": 10001`), invalid("count", "10001")},
		"count of a ban":  {body(a, site, "banned", `, "count": 2`), invalid("count", "2")},
		"negative wait":   {body(a, site, "rateLimited", `, "retryAfter": -1`), invalid("retryAfter", "-1")},
		"wait for a ban":  {body(a, site, "banned", `, "retryAfter": 5`), invalid("retryAfter", "5")},
		"no kind":         {body(a, site, "", ""), invalid("kind", "")},
		"upper-case kind": {body(a, site, "Banned", ""), invalid("kind", "Banned")},
		"bad egress IP":   {body(a, site, "slow", `, "egressIP": "here"`), invalid("egressIP", "here")},
		"a long proxy":    {body(long+long, site, "slow", ""), invalid("proxy", cut80)},
		"a long sticky":   {body(a, site, "slow", `, "sticky": "`+strings.Repeat(long, 4)+`"`), invalid("sticky", cut80)},
		"unknown proxy":   {body("default/gone", site, "slow", ""), apiError{404, "not-found", "proxy", "default/gone"}},
		"malformed URL":   {body("http://%zz", site, "slow", ""), apiError{404, "not-found", "proxy", "%zz"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFixture(sampleProxies()...)
			s.server.Refresh(t.Context())
			got := parseError(t, s.do(t, "POST", reportPath, c.body))
			if name == "unknown field" { // the value is masked
				got.value = ""
			}
			require.Equal(t, c.want, got)
			s.server.SendReports(t.Context())
			require.Empty(t, s.fleet.batches)
		})
	}
}

func TestReport_CountsForBlockedProxyAtInstancePort(t *testing.T) {
	t.Parallel()
	p := running("default", "a", "203.0.113.7")
	p.Status.Phase, p.Status.InstanceSpec = v1.PhaseBlocked, &v1.InstanceSpec{Port: 8080}
	s := newFixture(p)
	s.server.Refresh(t.Context())
	require.True(t, s.report(t, reportPath, "http://203.0.113.7:8080", "example.com", v1.ReportBanned).Counted)
}
