package server_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// get sends a request in the background. The channel is closed without a value on error.
func (l *liveServer) get(t *testing.T, target string, headers ...string) <-chan *http.Response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+l.address+target, nil)
	require.NoError(t, err)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	responses := make(chan *http.Response, 1)
	go func() {
		resp, err := http.DefaultTransport.(*http.Transport).Clone().RoundTrip(r)
		if err == nil {
			responses <- resp
		}
		close(responses)
	}()
	return responses
}

func receive[T any](t *testing.T, ch <-chan T) T {
	t.Helper()
	select {
	case v, ok := <-ch:
		require.True(t, ok, "the channel was closed")
		return v
	case <-time.After(testTimeout):
		require.FailNow(t, "timed out")
		panic("unreachable")
	}
}

func (l *liveServer) etag(t *testing.T, target string) string {
	t.Helper()
	resp := l.do(t, "GET", target, "")
	require.Equal(t, 200, resp.Code, resp.Body)
	return resp.Header().Get("ETag")
}

// awaitWaiter blocks until one long poll or stream is open.
func (l *liveServer) awaitWaiter(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool { return l.server.Waiting() == 1 }, testTimeout, time.Millisecond)
}

func TestLongPoll_ReturnsOnChange(t *testing.T) {
	t.Parallel()
	l := startServer(t, newFixture(sampleProxies()...), server.Limits{})
	l.tick(t)
	const target = "/v1/discovery?format=txt&wait=30s"
	etag := l.etag(t, target)
	responses := l.get(t, target, "If-None-Match", etag)
	l.awaitWaiter(t)
	l.tick(t) // refreshes without a change
	l.fleet.set(func(f *fakeFleet) { delete(f.proxies, "crawl/v6") })
	l.tick(t)
	resp := receive(t, responses)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, "http://203.0.113.7:3128\nhttp://203.0.113.8:3128\n", string(body))
	require.NotEqual(t, etag, resp.Header.Get("ETag"))
	require.Zero(t, l.server.Waiting())
}

func TestLongPoll_TimesOutWithNotModified(t *testing.T) {
	t.Parallel()
	l := startServer(t, newFixture(sampleProxies()...), server.Limits{})
	l.tick(t)
	responses := l.get(t, "/v1/discovery?wait=7s", "If-None-Match", l.etag(t, "/v1/discovery"))
	select {
	case l.clock.ticker(7 * time.Second) <- epoch:
	case <-time.After(testTimeout):
		require.FailNow(t, "the request did not wait")
	}
	resp := receive(t, responses)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusNotModified, resp.StatusCode)
}

func TestLongPoll_ReturnsAtOnceForOtherETag(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	for _, headers := range [][]string{nil, {"If-None-Match", `W/"another"`}} {
		require.Equal(t, 200, s.do(t, "GET", "/v1/discovery?wait=1m", "", headers...).Code)
	}
}

func TestLongPoll_ReturnsOnShutdown(t *testing.T) {
	t.Parallel()
	l := startServer(t, newFixture(sampleProxies()...), server.Limits{})
	l.tick(t)
	responses := l.get(t, "/v1/discovery?wait=1m", "If-None-Match", l.etag(t, "/v1/discovery"))
	l.awaitWaiter(t)
	l.stop()
	resp := receive(t, responses)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusNotModified, resp.StatusCode)
	require.NoError(t, l.wait(t))
}

// readEvent reads one server-sent event, skipping comments.
func readEvent(t *testing.T, reader *bufio.Reader) (kind, id string, list v1.Discovery) {
	t.Helper()
	for {
		line, err := reader.ReadString('\n')
		require.NoError(t, err)
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch name {
		case "event":
			kind = value
		case "id":
			id = value
		case "data":
			require.NoError(t, json.Unmarshal([]byte(value), &list))
			return kind, id, list
		}
	}
}

func TestEvents_StreamEveryChange(t *testing.T) {
	t.Parallel()
	l := startServer(t, newFixture(sampleProxies()...), server.Limits{Handler: time.Millisecond})
	l.tick(t)
	resp := receive(t, l.get(t, "/v1/discovery/events?namespace=default"))
	defer func() { _ = resp.Body.Close() }()
	require.Equal(t, "text/event-stream", resp.Header.Get("Content-Type"))
	reader := bufio.NewReader(resp.Body)
	kind, first, list := readEvent(t, reader)
	require.Equal(t, "discovery", kind)
	require.Len(t, list.Proxies, 2)
	require.Equal(t, l.etag(t, "/v1/discovery?namespace=default"), first, "the event ID is the ETag")

	l.fleet.set(func(f *fakeFleet) { delete(f.proxies, "crawl/v6") })
	l.tick(t) // no change in this namespace
	l.fleet.set(func(f *fakeFleet) { f.fail = errors.New("unreachable") })
	l.tick(t)
	_, second, list := readEvent(t, reader)
	require.True(t, list.Stale, "becoming stale is a change")
	require.Len(t, list.Proxies, 2)
	l.fleet.set(func(f *fakeFleet) { f.fail = nil; delete(f.proxies, "default/a") })
	l.tick(t)
	_, third, list := readEvent(t, reader)
	require.Len(t, list.Proxies, 1)
	require.Len(t, map[string]bool{first: true, second: true, third: true}, 3)

	resumed := receive(t, l.get(t, "/v1/discovery/events?namespace=default", "Last-Event-ID", third))
	defer func() { _ = resumed.Body.Close() }()
	l.fleet.set(func(f *fakeFleet) { delete(f.proxies, "default/b") })
	l.tick(t)
	l.tick(t)
	_, _, list = readEvent(t, bufio.NewReader(resumed.Body))
	require.Empty(t, list.Proxies, "the event with Last-Event-ID is not repeated")

	l.stop()
	_, err := io.Copy(io.Discard, reader)
	require.NoError(t, err, "the stream ends cleanly")
	require.NoError(t, l.wait(t))
}

func TestPick_AppliesFilters(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	require.Equal(t, 503, s.do(t, "GET", "/v1/discovery/pick", "").Code)
	s.server.Refresh(t.Context())
	pick := func(query string) (p v1.Pick) {
		resp := s.do(t, "GET", "/v1/discovery/pick"+query, "")
		require.Equal(t, 200, resp.Code, resp.Body)
		require.Equal(t, "no-store", resp.Header().Get("Cache-Control"))
		require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &p))
		return p
	}
	require.Equal(t, "v6", pick("?namespace=crawl").Proxy.Name)
	require.Equal(t, "sick", pick("?healthy=false").Proxy.Name)
	sticky := pick("?sticky=me").Proxy.Name
	require.Equal(t, sticky, pick("?sticky=me").Proxy.Name)
	require.Nil(t, pick("?provider=nobody").Proxy)
	require.Equal(t, "http://[2001:db8::7]:3128\n",
		s.do(t, "GET", "/v1/discovery/pick?format=txt&namespace=crawl", "").Body.String())
	require.Empty(t, s.do(t, "GET", "/v1/discovery/pick?format=txt&zone=x", "").Body.String())
	s.clock.advance(11 * time.Second)
	old := pick("")
	require.True(t, old.Stale)
	require.Equal(t, 11, old.AgeSeconds)
}

func TestDiscovery_Filters(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	names := func(query string) []string { return s.names(t, "/v1/discovery?"+query) }
	for query, want := range map[string][]string{
		"":                                 {"v6", "a", "b"},
		"healthy=any":                      {"v6", "a", "b", "sick"},
		"healthy=false":                    {"sick"},
		"namespace=default":                {"a", "b"},
		"labels=team%3Dcrawlers":           {"v6", "a", "b"},
		"labels=team+notin+(crawlers)":     nil,
		"provider=gcp&region=europe-west1": {"v6", "a", "b"},
		"zone=elsewhere":                   nil,
		"limit=2":                          {"v6", "a"},
		"limit=0":                          {"v6", "a", "b"},
	} {
		require.Equal(t, want, names(query), query)
	}
	require.ElementsMatch(t, names(""), names("shuffle=true"))
	require.Len(t, names("shuffle=true&limit=2"), 2)
	seen := map[string]bool{}
	for range 200 {
		seen[strings.Join(names("shuffle=true"), " ")] = true
	}
	require.Len(t, seen, 6, "every permutation occurs")
	etag := func(query string) string { return s.do(t, "GET", "/v1/discovery?"+query, "").Header().Get("ETag") }
	one := etag("shuffle=true")
	require.Equal(t, one, etag("shuffle=true"))
	require.NotEqual(t, etag("limit=1"), etag("limit=2"))
}

func TestDiscovery_RejectsInvalidQuery(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]apiError{
		"healthy=yes":   {422, "invalid-field", "healthy", "yes"},
		"labels=a+in+b": {422, "invalid-field", "labels", "a in b"},
		"limit=-1":      {400, "wrong-type", "limit", "-1"},
		"limit=many":    {400, "wrong-type", "limit", "many"},
		"limit=100001":  {400, "wrong-type", "limit", "100001"},
		"shuffle=1":     {400, "wrong-type", "shuffle", "1"},
		"wait=soon":     {422, "invalid-field", "wait", "soon"},
		"wait=61s":      {422, "invalid-field", "wait", "61s"},
		"wait=-1s":      {422, "invalid-field", "wait", "-1s"},
		"format=":       {422, "invalid-field", "format", ""},
		"zone=a&zone=b": {400, "duplicate-field", "zone", "a, b"},
		"helthy=true":   {400, "unknown-field", "helthy", "true"},
	} {
		s := newFixture(sampleProxies()...)
		s.server.Refresh(t.Context())
		require.Equal(t, want, parseError(t, s.do(t, "GET", "/v1/discovery?"+query, "")), query)
	}
	s := newFixture()
	require.Equal(t, apiError{422, "invalid-field", "format", "pac"},
		parseError(t, s.do(t, "GET", "/v1/discovery/pick?format=pac", "")))
	long := s.do(t, "GET", "/v1/discovery/pick?sticky="+strings.Repeat("x", 1025), "")
	require.Equal(t, "sticky", parseError(t, long).field)
}
