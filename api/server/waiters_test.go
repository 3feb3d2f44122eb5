package server_test

import (
	"bufio"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/api/internal/rest"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/testsuite/harness/filetime"
)

// editTokens edits the tokens file and triggers a reload.
func (l *liveServer) editTokens(t *testing.T, path, old, replacement string) {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	changed := strings.Replace(string(text), old, replacement, 1)
	require.NotEqual(t, string(text), changed)
	filetime.Write(t, path, changed, l.clock.Now())
	l.clock.advance(time.Second)
	select {
	case l.clock.ticker(auth.PollInterval) <- epoch:
	case <-time.After(testTimeout):
		require.FailNow(t, "the server does not poll the tokens file")
	}
}

// startWithAuth starts a server that requires tokens, and returns the path of their file.
func startWithAuth(t *testing.T, proxies ...v1.Proxy) (l *liveServer, path string) {
	t.Helper()
	s := newFixture(proxies...)
	path, err := writeTokensFile(t.TempDir())
	require.NoError(t, err)
	keys, err := access.Open(path, nil, s.clock.Now)
	require.NoError(t, err)
	s.keys = keys
	l = startServer(t, s, server.Limits{})
	l.tick(t)
	return l, path
}

// entryOf returns a token's line in the file.
func entryOf(t *testing.T, path, name string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "- {name: "+name+",") {
			return line
		}
	}
	require.FailNow(t, "no such token", name)
	return ""
}

// readToEOF returns the rest of a stream, which must end cleanly.
func readToEOF(t *testing.T, r io.Reader) string {
	t.Helper()
	done := make(chan string, 1)
	go func() {
		text, err := io.ReadAll(r)
		if err == nil {
			done <- string(text)
		}
		close(done)
	}()
	return receive(t, done)
}

func TestEvents_EndWithToken(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(entry string) string{
		"removed":    func(string) string { return "" },
		"restricted": func(entry string) string { return strings.Replace(entry, "}", ", namespaces: [crawl]}", 1) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, path := startWithAuth(t, sampleProxies()...)
			resp := receive(t, l.get(t, "/v1/discovery/events", authAs("crawler")...))
			defer func() { _ = resp.Body.Close() }()
			require.Equal(t, http.StatusOK, resp.StatusCode)
			r := bufio.NewReader(resp.Body)
			readEvent(t, r)
			entry := entryOf(t, path, "crawler")
			l.editTokens(t, path, entry, change(entry))
			require.NotContains(t, readToEOF(t, r), "event:")
		})
	}
}

func TestLongPoll_EndsWithToken(t *testing.T) {
	t.Parallel()
	l, path := startWithAuth(t, sampleProxies()...)
	wait := func(name string) <-chan *http.Response {
		etag := l.do(t, "GET", "/v1/discovery", "", authAs(name)...).Header().Get("ETag")
		return l.get(t, "/v1/discovery?wait=1m", append(authAs(name), "If-None-Match", etag)...)
	}
	removed, changed, unaffected := wait("crawler"), wait("crawl-only"), wait("viewer")
	require.Eventually(t, func() bool { return l.server.Waiting() == 3 }, testTimeout, time.Millisecond)
	l.editTokens(t, path, entryOf(t, path, "crawler"), "")
	resp := receive(t, removed)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusUnauthorized, resp.StatusCode)

	l.editTokens(t, path, "namespaces: [crawl]", "namespaces: [other]")
	resp = receive(t, changed)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusNotModified, resp.StatusCode, "an edited token is still valid")
	require.Equal(t, 1, l.server.Waiting(), "other tokens keep waiting")

	l.fleet.set(func(f *fakeFleet) { f.proxies = nil })
	l.tick(t)
	resp = receive(t, unaffected)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusOK, resp.StatusCode)
}

func TestWait_EndsWithToken(t *testing.T) {
	t.Parallel()
	l, path := startWithAuth(t, sampleProxies()...)
	responses := make(chan int, 1)
	go func() {
		responses <- l.do(t, "PUT", "/v1/namespaces/default/proxies/new?wait=1m", minimalBody, authAs("editor")...).Code
	}()
	select {
	case l.clock.ticker(rest.PollInterval) <- epoch:
	case <-time.After(testTimeout):
		require.FailNow(t, "the write did not wait")
	}
	l.editTokens(t, path, entryOf(t, path, "editor"), "")
	require.Equal(t, http.StatusCreated, receive(t, responses), "the write still succeeded")
}

func TestEvents_EndWithSession(t *testing.T) {
	t.Parallel()
	l, _ := startWithAuth(t, sampleProxies()...)
	short := l.keys.Seal(access.Session{Token: secretOf("viewer"), Until: epoch.Add(time.Second), User: access.AnyUser})
	resp := receive(t, l.get(t, "/v1/discovery/events", "Cookie", "egressfleet_session="+short))
	defer func() { _ = resp.Body.Close() }()
	require.Equal(t, http.StatusOK, resp.StatusCode)
	readToEOF(t, resp.Body)
}

func TestWaitSlots_PerTokenAndTotal(t *testing.T) {
	t.Parallel()
	l, _ := startWithAuth(t, sampleProxies()...)
	crawler := access.With(t.Context(), l.keys.Find(secretOf("crawler")))
	require.NoError(t, l.server.TakeSlots(crawler, auth.MaxWaitersPerToken))
	require.Error(t, l.server.TakeSlots(crawler, 1))
	etag := l.do(t, "GET", "/v1/discovery", "", authAs("crawler")...).Header().Get("ETag")
	for target, headers := range map[string][]string{
		"/v1/discovery/events":  authAs("crawler"),
		"/v1/discovery?wait=1m": append(authAs("crawler"), "If-None-Match", etag),
	} {
		resp := l.do(t, "GET", target, "", headers...)
		require.Equal(t, http.StatusTooManyRequests, resp.Code, target)
		require.Equal(t, "too-many-requests", problemKind(t, resp.Body.Bytes()))
		require.Contains(t, resp.Body.String(), "token crawler already has 250 waiting requests")
		require.Equal(t, "5", resp.Header().Get("Retry-After"))
	}
	require.Equal(t, http.StatusOK, l.do(t, "GET", "/v1/discovery?wait=1m", "", authAs("crawler")...).Code,
		"a request that does not wait needs no slot")
	for _, name := range []string{"viewer", "editor", "admin"} {
		ctx := access.With(t.Context(), l.keys.Find(secretOf(name)))
		require.NoError(t, l.server.TakeSlots(ctx, auth.MaxWaitersPerToken), name)
	}
	require.ErrorContains(t, l.server.TakeSlots(crawler, 1), "too-many-requests", "the token's limit comes first")
	resp := l.do(t, "GET", "/v1/discovery/events", "", authAs("gold-only")...)
	require.Equal(t, http.StatusServiceUnavailable, resp.Code)
	require.Equal(t, "unavailable", problemKind(t, resp.Body.Bytes()))
	require.Equal(t, "5", resp.Header().Get("Retry-After"))
}

func TestWaitSlots_NoPerTokenLimitWithoutAuth(t *testing.T) {
	t.Parallel()
	l := startServer(t, newFixture(sampleProxies()...), server.Limits{})
	l.tick(t)
	for range auth.MaxWaitersPerToken + 1 {
		resp := receive(t, l.get(t, "/v1/discovery/events"))
		require.Equal(t, http.StatusOK, resp.StatusCode)
		t.Cleanup(func() { _ = resp.Body.Close() })
	}
}

func TestWaitSlots_ReleasedOnDisconnect(t *testing.T) {
	t.Parallel()
	l, _ := startWithAuth(t, sampleProxies()...)
	crawler := access.With(t.Context(), l.keys.Find(secretOf("crawler")))
	require.NoError(t, l.server.TakeSlots(crawler, auth.MaxWaitersPerToken-1))
	resp := receive(t, l.get(t, "/v1/discovery/events", authAs("crawler")...))
	require.Equal(t, http.StatusTooManyRequests, l.do(t, "GET", "/v1/discovery/events", "", authAs("crawler")...).Code)
	require.NoError(t, resp.Body.Close())
	require.Eventually(t, func() bool { return l.server.Waiting() == auth.MaxWaitersPerToken-1 },
		testTimeout, time.Millisecond)
	require.NoError(t, l.server.TakeSlots(crawler, 1))
}
