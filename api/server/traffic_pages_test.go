package server_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
)

func newTrafficPageFixture(t *testing.T, failure error) (*fixture, *countingGateway) {
	t.Helper()
	g := sampleGateway()
	s := newAuthFixture(t, sampleProxies()...)
	s.fleet.set(func(f *fakeFleet) { f.fail = failure })
	s.restart(t, s.fleet, server.Options{Statistics: g})
	return s, g
}

func TestPage_ShowsTrafficWhenTemporalHasNeverAnswered(t *testing.T) {
	t.Parallel()
	s, _ := newTrafficPageFixture(t, fleet.ErrUnavailable)
	require.Regexp(t, `(?s)id="problems".*Temporal.*14 GB.*denied\.test.*The proxies cannot be shown`,
		s.view(t, "viewer", "/"))
}

func TestProxyPage_ShowsOnlyItsOwnTraffic(t *testing.T) {
	t.Parallel()
	s, _ := newTrafficPageFixture(t, nil)
	body := s.view(t, "viewer", pageA)
	require.Regexp(t, `(?s)2 GB.*denied\.test`, body)
	require.NotRegexp(t, `busy\.test|14 GB`, body)
	require.Contains(t, s.view(t, "viewer", "/proxies/default/b"), "No request has gone through this proxy")
}

func TestUnpauseForm_NeedsWriteAndIsAudited(t *testing.T) {
	t.Parallel()
	const target = "/sites/unpause"
	s, g := newTrafficPageFixture(t, fleet.ErrUnavailable)
	for _, who := range []string{"viewer", "crawl-only"} {
		resp := s.submit(t, who, target, "site=busy.test")
		require.Equal(t, http.StatusForbidden, resp.Code, who)
		require.Contains(t, resp.Body.String(), "<h1", who)
	}
	for _, origin := range [][]string{{"Sec-Fetch-Site", "cross-site"}, nil} {
		headers := slices.Concat(form[:2], origin, authAs("editor"))
		require.Equal(t, http.StatusForbidden, s.do(t, "POST", target, "site=busy.test", headers...).Code)
	}
	require.Equal(t, http.StatusUnprocessableEntity, s.submit(t, "editor", target, "").Code)
	require.Empty(t, g.unpaused)

	for back, want := range map[string]string{
		"/": "/?done=unpause-nothing", "/sites": "/sites?done=unpause-nothing",
		"//other.test": "/sites?done=unpause-nothing&site=busy.test",
	} {
		resp := s.submit(t, "editor", target, "site=busy.test&back="+url.QueryEscape(back))
		require.Equal(t, want, resp.Header().Get("Location"))
		body := s.view(t, "editor", want)
		require.Contains(t, body, "The site is unpaused")
		require.NotContains(t, body, "done=", "a refresh does not repeat the notice")
	}
	require.Len(t, g.unpaused, 3)
	require.Contains(t, s.log.String(),
		`"who":"editor","method":"POST","route":"/sites/unpause","status":303,"site":"busy.test"`)
}

func TestRequestsPage_FiltersWithoutTemporal(t *testing.T) {
	t.Parallel()
	s, g := newTrafficPageFixture(t, fleet.ErrUnavailable)
	for range 200 {
		g.requests.Add(&requestlog.Entry{Token: "admin", Host: "large.test", Status: 200})
	}
	g.requests.Add(&requestlog.Entry{
		Token: "crawl-only", Host: "busy.test", Status: 502, Failed: true, Failures: []v1.Attempt{{Exit: "static-ab"}},
	})
	rows := func(who, query string) int {
		return strings.Count(s.view(t, who, "/requests"+query), `<th scope="row"`)
	}
	for query, want := range map[string]int{"": 50, "?limit=1000": 201, "?site=&failed=true": 1, "?site=other.test": 0} {
		require.Equal(t, want, rows("viewer", query), query)
	}
	require.Equal(t, 1, rows("crawl-only", ""))
	for _, query := range []string{"?failed=maybe", "?limit=1001", "?site=a+b", "?colour=red"} {
		resp := s.do(t, "GET", "/requests"+query, "", session("viewer")...)
		require.Equal(t, 4, resp.Code/100, query)
		require.Contains(t, resp.Body.String(), "<h1", query)
	}
	require.Equal(t, http.StatusForbidden, getAs(t, s.server.Handler(), "gateway", "/requests").Code)
}
