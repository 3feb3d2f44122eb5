package server_test

import (
	"context"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func idlePool(namespace, name string) v1.Pool {
	p := readyPool(namespace, name)
	p.Status = v1.PoolStatus{Phase: v1.PoolIdle, ObservedGeneration: 1}
	p.Status.Conditions = []v1.Condition{{Type: v1.ConditionIdle, Status: v1.ConditionTrue, Reason: v1.ReasonUnused}}
	return p
}

// withPools runs a test in a synctest bubble, on a server whose background work is running.
func withPools(t *testing.T, tokens bool, pools []v1.Pool, test func(*testing.T, *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := newFixture()
		if tokens { // a grant's channel must belong to the bubble
			s.keys = newAuthFixture(t).keys
		}
		s.fleet.putPools(pools...)
		s.server = newServer(s.fleet, server.Options{Keys: s.keys})
		go s.server.RunBackground(t.Context())
		synctest.Wait()
		test(t, s)
	})
}

// pass advances a bubble's time.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// start sends a request in the background.
func (s *fixture) start(ctx context.Context, method, target, body string) chan *httptest.ResponseRecorder {
	responses := make(chan *httptest.ResponseRecorder, 1)
	go func() { responses <- s.doContext(ctx, method, target, body) }()
	synctest.Wait()
	return responses
}

func (s *fixture) usedPools() (used []string) {
	synctest.Wait()
	s.fleet.set(func(f *fakeFleet) { used = slices.Sorted(slices.Values(f.used)) })
	return used
}

func (s *fixture) finishWaking() {
	s.fleet.putPools(readyPool("default", "shop"))
	s.fleet.putProxies(memberOf("default", "shop"))
}

func sleepingShop() []v1.Pool { return []v1.Pool{idlePool("default", "shop")} }

func TestPoolWait_EndsWhenDiscoveryListsMembers(t *testing.T) {
	t.Parallel()
	withPools(t, false, nil, func(t *testing.T, s *fixture) {
		responses := s.start(t.Context(), "PUT", shopPath+"?wait=1m", poolBody)
		pass(10 * time.Second) // the next regular refresh is five seconds away
		require.Empty(t, responses)
		s.finishWaking()
		pass(2 * time.Second)
		require.Len(t, responses, 1)
		// Unlike the other formats, this one does not wait for a Pool.
		require.Contains(t, s.do(t, "GET", "/v1/discovery?format=prometheus", "").Body.String(), "shop-1")
		resp := <-responses
		require.Equal(t, 201, resp.Code)
		require.True(t, decodeBody[v1.Pool](t, resp).Settled())
	})
}

func TestPoolWait_EndsOnStallOfCurrentSpec(t *testing.T) {
	t.Parallel()
	stalled := readyPool("default", "shop")
	stalled.Status.Phase = v1.PoolStalled
	withPools(t, false, []v1.Pool{stalled}, func(t *testing.T, s *fixture) {
		responses := s.start(t.Context(), "POST", shopPath+"/scale?wait=1m", `{"replicas": 2}`)
		pass(10 * time.Second)
		require.Empty(t, responses)
		stalled.Metadata.Generation, stalled.Status.ObservedGeneration = 2, 2
		s.fleet.putPools(stalled)
		pass(2 * time.Second)
		require.Len(t, responses, 1)
		require.Equal(t, v1.PoolStalled, decodeBody[v1.Pool](t, <-responses).Status.Phase)
	})
}

func TestPoolWait_EndsWhenPoolIsGone(t *testing.T) {
	t.Parallel()
	withPools(t, false, []v1.Pool{readyPool("default", "shop")}, func(t *testing.T, s *fixture) {
		require.Equal(t, 202, s.do(t, "DELETE", shopPath+"?wait=5s", "").Code, "a timeout returns the state")
		responses := s.start(t.Context(), "DELETE", shopPath+"?wait=1m", "")
		s.fleet.set(func(f *fakeFleet) { clear(f.pools) })
		require.Equal(t, 204, (<-responses).Code)
	})
}

func TestDiscovery_KnowsPoolOnceWriteIsAcknowledged(t *testing.T) {
	t.Parallel()
	withPools(t, false, nil, func(t *testing.T, s *fixture) {
		s.fleet.set(func(f *fakeFleet) { f.unlisted = []string{"default/shop"} })
		require.Equal(t, 201, s.do(t, "PUT", shopPath, poolBody).Code)
		require.Equal(t, "pool-starting", parseError(t, s.do(t, "GET", "/v1/discovery?pool=shop", "")).kind)
	})
}

func TestDiscovery_UsesSelectedPools(t *testing.T) {
	t.Parallel()
	gold := idlePool("crawl", "gold")
	gold.Spec.Template.Labels = map[string]string{"tier": "gold"}
	gold.Spec.Spread = []v1.SpreadEntry{{Provider: "rack", Placement: v1.Placement{Region: "r", Zone: "z"}}}
	const onlyGold, both = "crawl/gold", "crawl/gold default/shop"
	for _, c := range []struct{ token, target, want string }{
		{"crawler", "/v1/discovery", both},
		{"crawler", "/v1/discovery/pick", both},
		{"crawler", "/v1/discovery?pool=gold", onlyGold},
		{"crawler", "/v1/discovery?namespace=crawl", onlyGold},
		{"crawler", "/v1/discovery?provider=rack", onlyGold},
		{"crawler", "/v1/discovery?region=r", onlyGold},
		{"crawler", "/v1/discovery?region=R", ""},
		{"crawler", "/v1/discovery?zone=z", onlyGold},
		{"crawler", "/v1/discovery?labels=tier", onlyGold},
		{"crawl-only", "/v1/discovery", onlyGold},
		{"gold-only", "/v1/discovery", onlyGold},
		{"gold-only", "/v1/discovery?pool=shop", ""},
		{"stranger", "/v1/discovery?pool=shop", ""},
		{"gateway", "/v1/discovery?pool=shop", ""},
		{"crawler", "/v1/discovery?pool=shop&wait=soon", ""},
		{"crawler", "/v1/discovery?format=prometheus", ""},
		{"crawler", "/v1/discovery?healthy=false", ""},
		{"viewer", "/v1/proxies?pool=shop", ""},
		{"viewer", shopPath, ""},
		{"viewer", "/", ""},
	} {
		withPools(t, true, append(sleepingShop(), gold), func(t *testing.T, s *fixture) {
			s.do(t, "GET", c.target, "", authAs(c.token)...)
			require.Equal(t, c.want, strings.Join(s.usedPools(), " "), "%+v", c)
		})
	}
}

func TestDiscovery_WakesPoolsWhoseMembersRanInThePlace(t *testing.T) {
	t.Parallel()
	placed, unreported, unknown := idlePool("d", "placed"), idlePool("d", "unreported"), idlePool("d", "unknown")
	for _, p := range []*v1.Pool{&placed, &unreported, &unknown} {
		p.Spec.Template.Spec.Placement = v1.Placement{}
	}
	provider := placed.Spec.Template.Spec.Provider
	placed.Status.Places = []v1.Place{{Provider: provider, Region: "r", Zone: "z"}, {Provider: "former", Region: "old"}}
	unreported.Status.Places = []v1.Place{{Provider: provider}}
	for query, want := range map[string]string{
		"region=r":                 "d/placed",
		"zone=z":                   "d/placed",
		"region=r&zone=z":          "d/placed",
		"region=r&zone=other":      "",
		"region=old":               "",
		"pool=placed&region=other": "",
		"pool=unreported&region=r": "",
		"pool=unknown&region=r":    "d/unknown",
		"pool=unknown&zone=z":      "d/unknown",
	} {
		withPools(t, false, []v1.Pool{placed, unknown, unreported}, func(t *testing.T, s *fixture) {
			s.do(t, "GET", "/v1/discovery?"+query, "")
			require.Equal(t, want, strings.Join(s.usedPools(), " "), query)
		})
	}
}

func TestDiscovery_KeepsThePoolOfAListedMemberAwake(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{"region=r": "default/shop", "zone=z": "default/shop", "region=other": ""} {
		withPools(t, false, []v1.Pool{readyPool("default", "shop")}, func(t *testing.T, s *fixture) {
			member := memberOf("default", "shop")
			member.Spec.Placement = v1.Placement{}
			member.Status.Region = "r"
			member.Status.Zone = "z"
			s.fleet.putProxies(member)
			s.server.Refresh(t.Context())
			s.do(t, "GET", "/v1/discovery?"+query, "")
			require.Equal(t, want, strings.Join(s.usedPools(), " "), query)
		})
	}
}

func TestDiscovery_WakesPoolOnceForManyRequests(t *testing.T) {
	t.Parallel()
	withPools(t, false, sleepingShop(), func(t *testing.T, s *fixture) {
		var all []chan *httptest.ResponseRecorder
		for _, target := range slices.Repeat([]string{"?pool=shop&", "/pick?pool=shop&", "?", "/pick?"}, 13) {
			all = append(all, s.start(t.Context(), "GET", "/v1/discovery"+target+"format=txt", ""))
		}
		pass(2 * time.Second)
		s.finishWaking()
		for _, responses := range all {
			require.Equal(t, "http://203.0.113.30:3128\n", (<-responses).Body.String())
		}
		require.Equal(t, []string{"default/shop"}, s.usedPools())
	})
}

func TestDiscovery_IsUnavailableWhileNamedPoolStarts(t *testing.T) {
	t.Parallel()
	// The second Pool is ready, but the view does not list its member yet.
	for _, pool := range []v1.Pool{idlePool("default", "shop"), readyPool("default", "shop")} {
		withPools(t, false, []v1.Pool{pool}, func(t *testing.T, s *fixture) {
			for _, target := range []string{"/v1/discovery?pool=shop", "/v1/discovery/pick?pool=shop"} {
				resp := s.do(t, "GET", target, "")
				require.Equal(t, apiError{503, "pool-starting", "pool", "shop"}, parseError(t, resp))
				require.NotEmpty(t, resp.Header().Get("Retry-After"))
			}
			require.Empty(t, s.names(t, "/v1/discovery"), "without a name, the list is empty")

			responses := s.start(t.Context(), "GET", "/v1/discovery?pool=shop&wait=1m", "")
			pass(50 * time.Second)
			s.finishWaking()
			require.Len(t, decodeBody[v1.Discovery](t, <-responses).Proxies, 1)
		})
	}
}

func TestDiscovery_DoesNotWaitInVain(t *testing.T) {
	t.Parallel()
	stalled, empty := readyPool("default", "stalled"), idlePool("default", "empty")
	stalled.Status.Phase, empty.Spec.Replicas = v1.PoolStalled, new(0)
	withPools(t, false, append(sleepingShop(), stalled, empty), func(t *testing.T, s *fixture) {
		s.fleet.putProxies(running("default", "a", "203.0.113.7"))
		s.server.Refresh(t.Context())
		for _, query := range []string{"", "pool=stalled", "pool=empty", "pool=shop&format=prometheus"} {
			responses := s.start(t.Context(), "GET", "/v1/discovery?"+query, "")
			require.Len(t, responses, 1, query)
			require.Equal(t, 200, (<-responses).Code, query)
		}
	})
}

func TestEvents_WakePoolAndKeepItAwake(t *testing.T) {
	t.Parallel()
	withPools(t, false, sleepingShop(), func(t *testing.T, s *fixture) {
		ctx, disconnect := context.WithCancel(t.Context())
		responses := s.start(ctx, "GET", "/v1/discovery/events?pool=shop", "")
		pass(30 * time.Second)
		s.finishWaking()
		pass(2 * time.Minute)
		require.Len(t, s.usedPools(), 3, "one report a minute")

		s.fleet.set(func(f *fakeFleet) { f.fail = fleet.ErrUnavailable })
		pass(5 * time.Minute)
		require.Len(t, s.usedPools(), 8, "an outage is not idleness")

		disconnect()
		events := (<-responses).Body.String()
		require.Contains(t, events, `"pool":"shop"`)
		require.NotContains(t, events, `"proxies":[]`)
		pass(10 * time.Minute)
		require.Len(t, s.usedPools(), 9)
	})
}
