package server_test

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/rest"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	render "github.com/egressfleet/egressfleet/internal/discovery"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

const oldIP, newIP = "203.0.113.7", "203.0.113.99"

// laggingFleet is a fleet whose listing changes only when the test says so.
type laggingFleet struct {
	*fakeFleet

	listing      fleetview.Listing
	updateResult *v1.Proxy // if set, Replace and Hold return it and have no effect
	getErr       error
	afterGet     func(n int64)
	gets         atomic.Int64
}

func (f *laggingFleet) Follow(context.Context) (fleetview.Listing, error) { return f.listing, nil }

func (f *laggingFleet) Get(ctx context.Context, namespace, name string) (v1.Proxy, error) {
	if n := f.gets.Add(1); f.afterGet != nil {
		defer f.afterGet(n)
	}
	if f.getErr != nil {
		return v1.Proxy{}, f.getErr
	}
	return f.fakeFleet.Get(ctx, namespace, name)
}

func (f *laggingFleet) Replace(ctx context.Context, namespace, name, why string, r fleet.Request) (v1.Proxy, error) {
	if f.updateResult != nil {
		return *f.updateResult, nil
	}
	return f.fakeFleet.Replace(ctx, namespace, name, why, r)
}

func (f *laggingFleet) Hold(ctx context.Context, namespace, name string, h v1.Hold, r fleet.Request) (v1.Proxy, error) {
	if f.updateResult != nil {
		return *f.updateResult, nil
	}
	return f.fakeFleet.Hold(ctx, namespace, name, h, r)
}

// Delete behaves as it does without a worker: it succeeds, and the status does not change.
func (f *laggingFleet) Delete(ctx context.Context, namespace, name, _ string, r fleet.Request) (v1.Proxy, error) {
	p, err := f.fakeFleet.Get(ctx, namespace, name)
	return p, cmp.Or(err, checkGeneration(p, true, r))
}

// LeaveBehind ends the proxy at once.
func (f *laggingFleet) LeaveBehind(
	ctx context.Context, namespace, name, why string, r fleet.Request,
) (v1.Proxy, error) {
	defer f.set(func(f *fakeFleet) { delete(f.proxies, namespace+"/"+name) })
	return f.fakeFleet.LeaveBehind(ctx, namespace, name, why, r)
}

// put changes default/a in primary storage, as its workflow or another server would.
func (f *laggingFleet) put(p v1.Proxy) { f.set(func(f *fakeFleet) { f.proxies["default/a"] = p }) }

func (f *laggingFleet) list(proxies ...v1.Proxy) {
	f.listing = fleetview.NewListing(proxies, f.listing.Revision+1)
}

func lagging(t *testing.T, keys server.Keys, proxies ...v1.Proxy) (*fixture, *laggingFleet) {
	t.Helper()
	s := newFixture(proxies...)
	f := &laggingFleet{fakeFleet: s.fleet}
	f.list(proxies...)
	s.server = newServer(f, server.Options{Clock: s.clock, Keys: keys})
	s.server.Refresh(t.Context())
	return s, f
}

func oldInstance() v1.Proxy { return running("default", "a", oldIP) }

func newInstance() v1.Proxy {
	p := running("default", "a", newIP)
	p.Status.Since, p.Status.InstanceCreatedAt = epoch.Add(time.Hour), epoch.Add(time.Hour)
	return p
}

func heldInstance() v1.Proxy {
	p := oldInstance()
	p.Status.Held = true
	return p
}

// requireListed checks every format of discovery, and pick, before and after a refresh.
func (s *fixture) requireListed(t *testing.T, ip string, want bool) {
	t.Helper()
	targets := []string{"/v1/discovery/pick", "/v1/discovery?namespace=default"}
	for _, format := range render.Formats() {
		targets = append(targets, "/v1/discovery?format="+string(format))
	}
	for refreshes := range 2 {
		for _, target := range targets {
			response := s.do(t, "GET", target, "")
			require.Equal(t, http.StatusOK, response.Code)
			require.Equal(t, want, strings.Contains(response.Body.String(), ip), "%s after %d refreshes", target, refreshes)
		}
		s.server.Refresh(t.Context())
	}
}

// writeAndWait sends a write with ?wait=, which must outlast every state but the last.
func (s *fixture) writeAndWait(
	t *testing.T, f *laggingFleet, method, target, body string, states ...v1.Proxy,
) v1.Proxy {
	t.Helper()
	responses := make(chan *httptest.ResponseRecorder, 1)
	go func() { responses <- s.do(t, method, target+"?wait=30s", body) }()
	for tick := range 100 {
		select {
		case s.clock.ticker(rest.PollInterval) <- epoch:
			if tick%3 == 0 && len(states) > 0 { // three ticks enclose a whole poll
				f.put(states[0])
				states = states[1:]
			}
		case response := <-responses:
			require.Empty(t, states, "the wait ended early: %s", response.Body)
			var p v1.Proxy
			require.NoError(t, json.Unmarshal(response.Body.Bytes(), &p))
			return p
		}
	}
	require.FailNow(t, "the wait did not end")
	return v1.Proxy{}
}

func TestDiscovery_DropsProxyOnceWriteIsAcknowledged(t *testing.T) {
	t.Parallel()
	for _, call := range []string{
		"DELETE " + proxyA, "DELETE " + proxyA + "?skipCleanup=true&reason=x",
		"POST " + proxyA + "/hold", "POST " + proxyA + "/replace",
		"POST /proxies/default/a/delete", "POST /proxies/default/a/hold", "POST /proxies/default/a/replace",
	} {
		for _, getErr := range []error{nil, fleet.ErrUnavailable} {
			t.Run(fmt.Sprint(call, " ", getErr), func(t *testing.T) {
				t.Parallel()
				s, f := lagging(t, nil, oldInstance())
				s.requireListed(t, oldIP, true)
				f.getErr = getErr
				method, target, _ := strings.Cut(call, " ")
				body, headers := "", []string(nil)
				if strings.HasPrefix(target, "/proxies") {
					body, headers = "key=k&sure=1", form
				}
				require.Less(t, s.do(t, method, target, body, headers...).Code, 400)
				s.requireListed(t, oldIP, false)
				f.getErr = nil
				s.clock.advance(time.Hour)
				s.server.Refresh(t.Context())
				s.requireListed(t, oldIP, false)
			})
		}
	}
}

func TestDiscovery_ListsProxyOnceWaitReturns(t *testing.T) {
	t.Parallel()
	s, f := lagging(t, nil)
	unprobed := newInstance()
	unprobed.Status.AwaitingProbe = true
	require.True(t, s.writeAndWait(t, f, "PUT", proxyA, gcpBody, unprobed, newInstance()).Settled())
	s.requireListed(t, newIP, true)
}

func TestDiscovery_IgnoresHoldListedAfterResume(t *testing.T) {
	t.Parallel()
	s, f := lagging(t, nil, oldInstance())
	s.do(t, "POST", proxyA+"/hold", "")
	s.do(t, "POST", proxyA+"/resume", "")
	s.requireListed(t, oldIP, true)
	f.list(heldInstance())
	s.requireListed(t, oldIP, true)
}

func TestDiscovery_IgnoresResultOfRepeatedKey(t *testing.T) {
	t.Parallel()
	s, f := lagging(t, nil, oldInstance())
	f.updateResult = new(heldInstance())
	s.do(t, "POST", proxyA+"/hold", "")
	s.requireListed(t, oldIP, true)
}

func TestDiscovery_ShowsLabelEditAtOnce(t *testing.T) {
	t.Parallel()
	p := oldInstance()
	s, _ := lagging(t, nil, p)
	p.Metadata.Labels = map[string]string{"tier": "gold"}
	body, err := json.Marshal(p)
	require.NoError(t, err)
	require.Equal(t, `"2"`, s.do(t, "PUT", proxyA, string(body), "If-Match", `"1"`).Header().Get("ETag"))
	require.Equal(t, []string{"a"}, s.names(t, "/v1/discovery?labels=tier=gold"))
	require.Equal(t, 412, s.do(t, "PUT", proxyA, string(body), "If-Match", `"1"`).Code)
}

func TestDiscovery_ShowsLaterChange(t *testing.T) {
	t.Parallel()
	recreated, pending := oldInstance(), oldInstance()
	recreated.Metadata.UID = "another"
	pending.Status.SetCondition(epoch, v1.Condition{Type: v1.ConditionReplacementPending})
	for name, c := range map[string]struct {
		method, suffix string
		later          v1.Proxy
		listed         bool
	}{
		"resumed elsewhere":        {"POST", "/hold", oldInstance(), true},
		"held elsewhere":           {"POST", "/resume", heldInstance(), false},
		"replacement cannot start": {"POST", "/replace", pending, true},
		"created again":            {"DELETE", "", recreated, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, f := lagging(t, nil, oldInstance())
			s.do(t, c.method, proxyA+c.suffix, "")
			s.requireListed(t, oldIP, !c.listed)
			f.put(c.later)
			f.list(c.later)
			s.server.Refresh(t.Context())
			s.requireListed(t, oldIP, c.listed)
		})
	}
}

func TestDiscovery_StopsReadingOnceListingCatchesUp(t *testing.T) {
	t.Parallel()
	s, f := lagging(t, nil, oldInstance())
	s.do(t, "POST", proxyA+"/hold", "")
	f.list(heldInstance())
	s.requireListed(t, oldIP, false)
	s.clock.advance(2 * time.Minute)
	s.server.Refresh(t.Context())
	f.list(oldInstance())
	s.server.Refresh(t.Context())
	s.requireListed(t, oldIP, true)
	s.do(t, "POST", proxyA+"/replace", "")
	f.list(newInstance())
	s.server.Refresh(t.Context())
	s.requireListed(t, newIP, true)
	require.EqualValues(t, 2, f.gets.Load(), "one read for each write")
}

func TestDiscovery_WriteWakesLongPollsAndStreams(t *testing.T) {
	t.Parallel()
	l := startServer(t, newFixture(oldInstance()), server.Limits{})
	l.tick(t)
	const target = "/v1/discovery?format=txt&wait=30s"
	polls := l.get(t, target, "If-None-Match", l.etag(t, target))
	l.awaitWaiter(t)
	stream := receive(t, l.get(t, "/v1/discovery/events"))
	defer func() { _ = stream.Body.Close() }()
	events := bufio.NewReader(stream.Body)
	_, _, list := readEvent(t, events)
	require.Len(t, list.Proxies, 1)

	l.do(t, "POST", proxyA+"/hold", "")
	poll := receive(t, polls)
	defer func() { _ = poll.Body.Close() }()
	body, err := io.ReadAll(poll.Body)
	require.NoError(t, err)
	require.Empty(t, body)
	_, _, list = readEvent(t, events)
	require.Empty(t, list.Proxies)
}

func TestReplace_WaitReturnsNewInstance(t *testing.T) {
	t.Parallel()
	requested := []v1.Event{{Phase: v1.PhaseRunning, Reason: v1.ReasonReplaceRequested}}
	finished := []v1.Event{requested[0], {Phase: v1.PhaseReplacing}, {Phase: v1.PhaseRunning}}
	pending := oldInstance()
	pending.Status.SetCondition(epoch, v1.Condition{Type: v1.ConditionReplacementPending})
	for name, c := range map[string]struct {
		updateResult *v1.Proxy
		timeline     []v1.Event
		states       []v1.Proxy
	}{
		"delayed by an outage":               {nil, nil, []v1.Proxy{oldInstance(), pending, newInstance()}},
		"run before version 9":               {new(oldInstance()), requested, []v1.Proxy{oldInstance(), newInstance()}},
		"key repeated in that run":           {new(oldInstance()), finished, []v1.Proxy{newInstance()}},
		"key repeated after continue-as-new": {new(newInstance()), finished, []v1.Proxy{newInstance()}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, f := lagging(t, nil, oldInstance())
			f.updateResult, f.events = c.updateResult, c.timeline
			f.put(c.states[0])
			require.Equal(t, newInstance(), s.writeAndWait(t, f, "POST", proxyA+"/replace", "", c.states[1:]...))
			s.requireListed(t, newIP, true)
		})
	}
}

func TestReplace_OldRunServesAgainIfReplacementNeverStarts(t *testing.T) {
	t.Parallel()
	s, f := lagging(t, nil, oldInstance())
	f.updateResult, f.events = new(oldInstance()), []v1.Event{{Phase: v1.PhaseRunning, Reason: v1.ReasonReplaceRequested}}
	require.Contains(t, s.do(t, "POST", proxyA+"/replace", "").Body.String(), `"phase":"Replacing"`)
	s.requireListed(t, oldIP, false)
	s.clock.advance(2 * time.Minute)
	s.server.Refresh(t.Context())
	s.requireListed(t, oldIP, true)
}
