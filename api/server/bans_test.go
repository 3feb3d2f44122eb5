package server_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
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

const liftPath, liftExample = "/v1/bans/lift", `{"domain": "Example.COM"}`

// bannedFixture has bans of default/a, crawl/v6, a former exit and a list entry.
func bannedFixture(t *testing.T, domain string) *fixture {
	t.Helper()
	s, until := newAuthFixture(t, sampleProxies()...), epoch.Add(time.Hour).Unix()
	s.fleet.bans = feedbackmsg.Snapshot{Revision: 1, Bans: map[string]map[string]int64{domain: {
		"203.0.113.7": until, "2001:db8::7": until, "203.0.113.99": until, "static-ab": until, "session@1": until,
	}}}
	s.server.Refresh(t.Context())
	return s
}

func bannedExits(t *testing.T, resp *httptest.ResponseRecorder) (exits []string) {
	t.Helper()
	require.Equal(t, 200, resp.Code, resp.Body)
	var list v1.BanList
	require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &list))
	for _, b := range list.Items {
		exits = append(exits, b.Exit)
	}
	return exits
}

func TestBans_RestrictedTokenSeesAndLiftsOnlyItsExits(t *testing.T) {
	t.Parallel()
	s, others := bannedFixture(t, "example.com"), []string{"203.0.113.7", "203.0.113.99", "static-ab"}
	require.Equal(t, []string{"2001:db8::7"}, bannedExits(t, s.do(t, "GET", "/v1/bans", "", authAs("crawl-only")...)))
	require.Equal(t, 403, s.do(t, "POST", liftPath, liftExample, authAs("viewer")...).Code)
	require.Equal(t, []string{"2001:db8::7"},
		bannedExits(t, s.do(t, "POST", liftPath, liftExample, authAs("crawl-only")...)))
	require.Equal(t, others, bannedExits(t, s.do(t, "GET", "/v1/bans", "", authAs("viewer")...)))
	require.Equal(t, []string{"crawl/v6"}, s.fleet.batches[0].Lifts[0].Proxies)
	require.Regexp(t, `audit.*crawl-only.*example\.com.*2001:db8::7`, s.log.String())
}

func TestBans_RejectsInvalidSelector(t *testing.T) {
	t.Parallel()
	s := bannedFixture(t, "example.com")
	for field, body := range map[string]string{
		"domain": `{}`, "exit": `{"domain": "example.com", "exit": "session@1"}`,
		"proxy": `{"domain": "example.com", "proxy": "default/a"}`,
	} {
		resp := s.do(t, "POST", liftPath, body, authAs("admin")...)
		require.Equal(t, 422, resp.Code, body)
		require.Contains(t, resp.Body.String(), `"field":"`+field+`"`)
	}
}

func TestBans_StayWhileTemporalIsDown(t *testing.T) {
	t.Parallel()
	s := bannedFixture(t, "example.com")
	s.fleet.fail = fleet.ErrUnavailable
	resp := s.do(t, "POST", liftPath, liftExample, authAs("admin")...)
	require.Equal(t, 503, resp.Code)
	require.Contains(t, resp.Body.String(), "keeps the bans")
	resp = s.do(t, "GET", "/v1/bans", "", authAs("admin")...)
	require.Len(t, bannedExits(t, resp), 4)
	require.Contains(t, resp.Body.String(), `"stale":true`)
}

func TestBans_GatewayWithoutTemporalLiftsListEntries(t *testing.T) {
	t.Parallel()
	s, opts := gatewayOptions(t)
	opts.View = nil
	box := feedback.New(nil, feedback.Options{Logger: slog.New(slog.DiscardHandler), Clock: s.clock})
	gold, tin := opts.List.Entries()[0].ID, opts.List.Entries()[1].ID
	box.BanStatic(gold, "example.com")
	box.BanStatic(tin, "example.com")
	handler := server.NewReportHandler(box, opts)
	call := func(token, method, path, body string) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
		r.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + secretOf(token)}}
		resp := httptest.NewRecorder()
		handler.ServeHTTP(resp, r)
		return resp
	}
	require.Equal(t, 403, call("gateway", "POST", liftPath, liftExample).Code)
	require.Equal(t, []string{gold}, bannedExits(t, call("gold-only", "POST", liftPath, liftExample)))
	require.Equal(t, []string{tin}, bannedExits(t, call("admin", "GET", "/v1/bans", "")))
	require.False(t, box.For("example.com")(gold))
}

func TestPages_ShowBansAsText(t *testing.T) {
	t.Parallel()
	s := bannedFixture(t, "<i>site")
	for _, path := range []string{"/", "/proxies/default/a"} {
		body := s.do(t, "GET", path, "", authAs("viewer")...).Body.String()
		require.Contains(t, body, "&lt;i&gt;site", path)
		require.NotContains(t, body, "<i>site", path)
		require.NotContains(t, body, "/bans/lift", path)
	}
	require.NotContains(t, s.do(t, "GET", "/proxies/default/b", "", authAs("viewer")...).Body.String(), "i&gt;site")
}

func TestPages_LiftBan(t *testing.T) {
	t.Parallel()
	for back, want := range map[string]string{"/proxies/default/a": "/proxies/default/a", "//other.test": "/"} {
		s := bannedFixture(t, "example.com")
		submit := func(token string) *httptest.ResponseRecorder {
			return s.do(t, "POST", "/bans/lift", "domain=example.com&exit=203.0.113.7&back="+back, append(authAs(token),
				"Content-Type", "application/x-www-form-urlencoded", "Sec-Fetch-Site", "same-origin")...)
		}
		require.Equal(t, 403, submit("viewer").Code)
		require.Equal(t, want+"?done=lift-pending#bans", submit("editor").Header().Get("Location"))
		body := s.do(t, "GET", want+"?done=lift-pending", "", authAs("editor")...).Body.String()
		require.Contains(t, body, "The ban is lifted in this process")
		require.NotContains(t, body, "Lift the ban of 203.0.113.7 ")
	}
}
