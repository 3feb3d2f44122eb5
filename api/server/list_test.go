package server_test

import (
	"encoding/json"
	"errors"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/rest"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

type page struct {
	Items    []v1.Proxy
	Continue string
}

func (s *fixture) page(t *testing.T, target string, headers ...string) (p page) {
	t.Helper()
	resp := s.do(t, "GET", target, "", headers...)
	require.Equal(t, 200, resp.Code, resp.Body)
	require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &p))
	return p
}

func (p page) names() (names []string) {
	for _, item := range p.Items {
		names = append(names, item.Metadata.Namespace+"/"+item.Metadata.Name)
	}
	return names
}

func TestList_Filters(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	all := []string{"crawl/v6", "default/a", "default/b", "default/held", "default/pending", "default/sick"}
	for query, want := range map[string][]string{
		"":                          all,
		"labels=team%3Dcrawlers":    all,
		"labels=team%21%3Dcrawlers": nil,
		"provider=gcp":              all,
		"provider=other":            nil,
		"region=europe-west1":       all,
		"phase=Pending":             {"default/pending"},
		"health=false":              {"default/sick"},
		"reason=Created":            all,
		"reason=QuotaExceeded":      nil,
		"health=true&phase=Running": {"crawl/v6", "default/a", "default/b", "default/held"},
		"health=unknown":            nil,
	} {
		require.Equal(t, want, s.page(t, "/v1/proxies?"+query).names(), query)
	}
	require.Equal(t, all[1:], s.page(t, "/v1/namespaces/default/proxies").names())
	s = newAuthFixture(t, sampleProxies()...)
	require.Equal(t, []string{"crawl/v6"}, s.page(t, "/v1/proxies", authAs("crawl-only")...).names())
}

func TestList_PaginationSurvivesChanges(t *testing.T) {
	t.Parallel()
	s := newFixture()
	for i := range 25 {
		p := running("default", "p"+strconv.Itoa(100+i), "203.0.113.7")
		s.fleet.proxies["default/"+p.Metadata.Name] = p
	}
	var seen []string
	next := ""
	for pages := 0; ; pages++ {
		p := s.page(t, "/v1/proxies?limit=10&continue="+url.QueryEscape(next))
		seen = append(seen, p.names()...)
		delete(s.fleet.proxies, p.names()[9%len(p.Items)]) // the proxy named by the continue token
		s.fleet.proxies["default/a"] = running("default", "a", "203.0.113.8")
		if next = p.Continue; next == "" {
			require.Equal(t, 2, pages)
			break
		}
		require.Len(t, p.Items, 10)
	}
	require.Len(t, seen, 25, "no duplicates or gaps")
	require.IsIncreasing(t, seen)
}

func TestList_RejectsInvalidQuery(t *testing.T) {
	t.Parallel()
	s := newFixture()
	for query, want := range map[string]apiError{
		"labels=,":            {422, "invalid-field", "labels", ","},
		"phase=Runs":          {422, "invalid-field", "phase", "Runs"},
		"health=yes":          {422, "invalid-field", "health", "yes"},
		"limit=x":             {400, "wrong-type", "limit", "x"},
		"continue=x":          {422, "invalid-field", "continue", "x"},
		"continue=v1.IQ":      {422, "invalid-field", "continue", "v1.IQ"},
		"continue=v1.Li4gLi4": {422, "invalid-field", "continue", "v1.Li4gLi4"},
		"sort=name":           {400, "unknown-field", "sort", "name"},
	} {
		require.Equal(t, want, parseError(t, s.do(t, "GET", "/v1/proxies?"+query, "")), query)
	}
}

func TestWrite_EnforcesIfMatch(t *testing.T) {
	t.Parallel()
	for _, call := range []string{"PUT ", "DELETE ", "POST /hold", "POST /resume", "POST /retry", "POST /replace"} {
		method, suffix, _ := strings.Cut(call, " ")
		path, body := proxyA+suffix, ""
		if method == "PUT" {
			body = gcpBody
		}
		s := newFixture(sampleProxies()...)
		require.Less(t, s.do(t, method, path, body, "If-Match", `"1"`).Code, 300, call)
		s = newFixture(sampleProxies()...)
		resp := s.do(t, method, path, body, "If-Match", `"7"`)
		require.Equal(t, apiError{412, "precondition-failed", "metadata.generation", "1"}, parseError(t, resp), call)
		require.Empty(t, s.fleet.actions, call)
		for _, wrong := range []string{`7`, `W/"7"`, `*`, `"0"`, `"x"`, `"1", "2"`} {
			require.Equal(t, apiError{422, "invalid-field", "If-Match", wrong},
				parseError(t, s.do(t, method, path, body, "If-Match", wrong)), call)
		}
		missing := "/v1/namespaces/default/proxies/nobody" + suffix
		require.Equal(t, 412, s.do(t, method, missing, body, "If-Match", `"1"`).Code, call)
	}
	require.Equal(t, `"1"`, newFixture(sampleProxies()...).do(t, "GET", proxyA, "").Header().Get("ETag"))
}

// putAndWait sends a PUT with ?wait=, calls during once it is polling, and returns the status.
func putAndWait(t *testing.T, l *liveServer, during func()) int {
	t.Helper()
	responses := make(chan int, 1)
	go func() { responses <- l.do(t, "PUT", proxyA+"?wait=20s", gcpBody).Code }()
	select {
	case l.clock.ticker(rest.PollInterval) <- epoch: // the first poll saw no change
	case code := <-responses:
		return code
	}
	during()
	for {
		select {
		case l.clock.ticker(rest.PollInterval) <- epoch:
		case code := <-responses:
			return code
		}
	}
}

func TestWait_EndsWhenReadyGoneOrTimedOut(t *testing.T) {
	t.Parallel()
	pending := func() *liveServer {
		p := running("default", "a", "203.0.113.7")
		p.Status.Phase = v1.PhasePending
		return startServer(t, newFixture(p), server.Limits{})
	}
	l := pending()
	require.Equal(t, 200, putAndWait(t, l, func() {
		l.fleet.set(func(f *fakeFleet) { f.fail = errors.New("transient error") })
		l.clock.ticker(rest.PollInterval) <- epoch
		l.fleet.set(func(f *fakeFleet) {
			p := f.proxies["default/a"]
			p.Status.Phase, p.Status.ObservedGeneration = v1.PhaseRunning, p.Metadata.Generation
			f.fail, f.proxies["default/a"] = nil, p
		})
	}))
	l = pending()
	require.Equal(t, 204, putAndWait(t, l, func() { l.fleet.set(func(f *fakeFleet) { f.proxies = nil }) }))
	l = pending()
	require.Equal(t, 200, putAndWait(t, l, func() { l.clock.ticker(20e9) <- epoch }), "timeout")
}
