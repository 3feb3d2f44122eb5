package server_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
	"github.com/egressfleet/egressfleet/internal/feedback"
)

// pageAt returns the headers of a form on a page with that origin.
func pageAt(origin string) []string {
	return []string{"Origin", origin, "Sec-Fetch-Site", "same-origin"}
}

// newSessionFixture returns an API process with the usual tokens.
func newSessionFixture(t *testing.T, opts server.Options) *fixture {
	t.Helper()
	s := newAuthFixture(t)
	opts.Keys = s.keys
	opts.Clock = s.clock
	s.server = newServer(s.fleet, opts)
	return s
}

// logIn returns the cookie of a new session of the token "viewer".
func (s *fixture) logIn(t *testing.T, headers ...string) *http.Cookie {
	t.Helper()
	headers = append([]string{"Content-Type", "application/x-www-form-urlencoded"}, headers...)
	resp := s.do(t, "POST", "/login", "token="+secretOf("viewer"), headers...)
	require.Equal(t, http.StatusSeeOther, resp.Code, resp.Body)
	require.Len(t, resp.Result().Cookies(), 1)
	return resp.Result().Cookies()[0]
}

// logOut returns the name of the cookie that the browser is told to delete.
func (s *fixture) logOut(t *testing.T, headers ...string) string {
	t.Helper()
	resp := s.do(t, "POST", "/logout", "", headers...)
	require.Equal(t, http.StatusSeeOther, resp.Code, resp.Body)
	require.Len(t, resp.Result().Cookies(), 1)
	deleted := resp.Result().Cookies()[0]
	require.Negative(t, deleted.MaxAge)
	return deleted.Name
}

func sending(cookies ...*http.Cookie) []string {
	var pairs []string
	for _, cookie := range cookies {
		pairs = append(pairs, cookie.Name+"="+cookie.Value)
	}
	return []string{"Cookie", strings.Join(pairs, "; ")}
}

// accepts reports whether a request with the cookie gets data.
func (s *fixture) accepts(t *testing.T, cookie *http.Cookie, headers ...string) bool {
	t.Helper()
	code := s.do(t, "GET", "/openapi.yaml", "", append(sending(cookie), headers...)...).Code
	require.Contains(t, []int{http.StatusOK, http.StatusUnauthorized}, code)
	return code == http.StatusOK
}

func TestSession_OnLoopbackWorksOnlyForTheUserWhoLoggedIn(t *testing.T) {
	t.Parallel()
	for name, page := range map[string][]string{
		"no Origin": nil,
		"IPv4":      pageAt("http://127.0.0.1:8080"),
		"IPv6":      pageAt("http://[::1]:8080"),
		"name":      pageAt("http://localhost:9090"),
		"subdomain": pageAt("https://fleet.localhost"),
	} {
		s := newAuthFixture(t)
		cookie := s.logIn(t, page...)
		require.True(t, s.accepts(t, cookie), name)
		for _, thief := range [][]string{fromOtherUser, fromRoot, fromElsewhere, fromUnseenUser, fromClosedSocket} {
			require.False(t, s.accepts(t, cookie, thief...), "%s, %s", name, thief)
			disguised := slices.Concat(thief, pageAt("https://fleet.example"))
			require.False(t, s.accepts(t, cookie, disguised...), "%s, %s", name, disguised)
		}
	}
}

func TestSession_OfAnotherUserIsNotTheOwners(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t)
	cookie := s.logIn(t, fromOtherUser...)
	require.True(t, s.accepts(t, cookie, fromOtherUser...))
	resp := s.do(t, "GET", "/openapi.yaml", "", sending(cookie)...)
	require.Equal(t, http.StatusUnauthorized, resp.Code)
	require.Contains(t, resp.Body.String(), "only for the Unix user who logged in")
}

func TestSession_WorksWhereTheSystemKnowsNoUser(t *testing.T) {
	t.Parallel()
	for _, client := range [][]string{fromElsewhere, fromUnseenUser, fromClosedSocket} {
		s := newAuthFixture(t)
		require.True(t, s.accepts(t, s.logIn(t, client...), client...), client)
	}
}

func TestSession_IsNeitherBegunNorResumedWhileTheLookupFails(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t)
	resp := s.do(t, "POST", "/login", "token="+secretOf("viewer"), slices.Concat(form, withFailingLookup)...)
	require.Equal(t, http.StatusServiceUnavailable, resp.Code)
	require.Empty(t, resp.Result().Cookies())
	require.Equal(t, "close", resp.Header().Get("Connection"), "the next attempt looks again")

	resp = s.do(t, "GET", "/openapi.yaml", "", slices.Concat(sending(s.logIn(t)), withFailingLookup)...)
	require.Equal(t, http.StatusServiceUnavailable, resp.Code)
}

func TestSession_WorksOnEveryReplicaBehindALoadBalancer(t *testing.T) {
	t.Parallel()
	// The balancer is a Unix user to the replica on its own machine, and none to the other.
	near, far := newAuthFixture(t), newAuthFixture(t)
	page := pageAt("https://fleet.example")
	require.True(t, far.accepts(t, near.logIn(t, slices.Concat(page, fromOtherUser)...), fromElsewhere...))
	require.True(t, near.accepts(t, far.logIn(t, slices.Concat(page, fromElsewhere)...), fromOtherUser...))
}

func TestSession_OfTwoFleetsOnOneHostAreSeparate(t *testing.T) {
	t.Parallel()
	for name, installation := range map[string]string{"another installation": "b", "a copy of the folder": "a"} {
		first := newSessionFixture(t, server.Options{Installation: "a"})
		second := newSessionFixture(t, server.Options{Installation: installation})
		firstPage, secondPage := pageAt("http://127.0.0.1:8080"), pageAt("http://127.0.0.1:8081")

		a := first.logIn(t, firstPage...)
		b := second.logIn(t, slices.Concat(secondPage, sending(a))...)
		require.Equal(t, "egressfleet_session_8080", a.Name, name)
		require.Equal(t, "egressfleet_session_8081", b.Name, name)
		both := sending(a, b)
		require.Equal(t, http.StatusOK, first.do(t, "GET", "/docs", "", both...).Code, name)
		require.Equal(t, http.StatusOK, second.do(t, "GET", "/docs", "", both...).Code, name)

		require.Equal(t, a.Name, first.logOut(t, slices.Concat(firstPage, both)...), name)
		require.Equal(t, http.StatusUnauthorized, first.do(t, "GET", "/docs", "", both...).Code, name)
		require.True(t, second.accepts(t, b), name)
	}
}

func TestSession_DoesNotOpenAnotherInstallationWithTheSameToken(t *testing.T) {
	t.Parallel()
	cookie := newSessionFixture(t, server.Options{Installation: "a"}).logIn(t)
	require.True(t, newSessionFixture(t, server.Options{Installation: "a"}).accepts(t, cookie))
	require.False(t, newSessionFixture(t, server.Options{Installation: "b"}).accepts(t, cookie))
}

func TestSession_ReachesAGatewayOnlyThroughTheAPI(t *testing.T) {
	t.Parallel()
	g := sampleGateway()
	routes := server.NewReportHandler(
		feedback.New(nil, feedback.Options{Clock: newClock()}),
		server.Options{Keys: replicaKeys(), Clock: newClock(), Statistics: g},
	)
	gateway := httptest.NewServer(routes)
	t.Cleanup(gateway.Close)
	s := newSessionFixture(t, server.Options{GatewayPeers: []string{gateway.Listener.Addr().String()}})
	cookie := s.logIn(t, fromElsewhere...)

	resp := s.do(t, "GET", "/v1/sites", "", sending(cookie)...)
	require.Equal(t, http.StatusOK, resp.Code)
	require.Contains(t, resp.Body.String(), "busy.test")

	direct := httptest.NewRequest(http.MethodGet, "/v1/sites", nil)
	direct.AddCookie(cookie)
	resp = httptest.NewRecorder()
	routes.ServeHTTP(resp, direct)
	require.Equal(t, http.StatusUnauthorized, resp.Code, "a gateway knows of no logout")
}

func TestLogout_EndsEveryCopyOfTheCookieAndNoOtherSession(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t)
	cookie, ofColleague := s.logIn(t), s.logIn(t)
	require.Equal(t, cookie.Name, s.logOut(t, sending(cookie)...))
	require.False(t, s.accepts(t, cookie))
	require.True(t, s.accepts(t, ofColleague))
	require.True(t, s.accepts(t, s.logIn(t, sending(cookie)...)), "the next login")
}

func TestLogin_EndsTheSessionThatItReplaces(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t)
	first := s.logIn(t)
	s.logIn(t, slices.Concat(sending(first), fromOtherUser)...)
	require.True(t, s.accepts(t, first), "another user cannot end it")
	s.logIn(t, sending(first)...)
	require.False(t, s.accepts(t, first))
}

func TestLogout_EndsOpenRequests(t *testing.T) {
	t.Parallel()
	l, _ := startWithAuth(t, sampleProxies()...)
	cookie := l.logIn(t, fromElsewhere...)
	etag := l.do(t, "GET", "/v1/discovery", "", sending(cookie)...).Header().Get("ETag")
	polled := l.get(t, "/v1/discovery?wait=1m", append(sending(cookie), "If-None-Match", etag)...)
	l.awaitWaiter(t)
	stream := receive(t, l.get(t, "/v1/discovery/events", sending(cookie)...))
	defer stream.Body.Close()
	require.Equal(t, http.StatusOK, stream.StatusCode)

	l.logOut(t, sending(cookie)...)
	readToEOF(t, stream.Body)
	poll := receive(t, polled)
	defer poll.Body.Close()
	require.Equal(t, http.StatusUnauthorized, poll.StatusCode)
}

func TestLogout_OutlastsARestart(t *testing.T) {
	t.Parallel()
	opts := server.Options{StateDir: filepath.Join(t.TempDir(), "state")}
	old := newSessionFixture(t, opts)
	before, during, after, kept := old.logIn(t), old.logIn(t), old.logIn(t), old.logIn(t)
	old.logOut(t, sending(before)...)

	successor := newSessionFixture(t, opts)
	require.False(t, successor.accepts(t, before))
	old.logOut(t, sending(during)...)
	require.False(t, successor.accepts(t, during), "the old worker still served")
	successor.logOut(t, sending(after)...)

	third := newSessionFixture(t, opts)
	for _, cookie := range []*http.Cookie{before, during, after} {
		require.False(t, third.accepts(t, cookie))
	}
	require.True(t, third.accepts(t, kept))
}

func TestLogout_WorksWithAnUnusableStateDirectory(t *testing.T) {
	t.Parallel()
	damaged := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(damaged, "logouts.json"), []byte("{"), 0o600))
	for _, dir := range []string{damaged, filepath.Join(damaged, "logouts.json", "below a file")} {
		s := newSessionFixture(t, server.Options{StateDir: dir})
		cookie := s.logIn(t)
		s.logOut(t, sending(cookie)...)
		require.False(t, s.accepts(t, cookie), dir)
	}
}
