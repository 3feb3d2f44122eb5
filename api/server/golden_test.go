package server_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// testCall is a request with an optional set-up step.
type testCall struct {
	method, target, body string
	headers              []string
	setup                func(*fixture, *testing.T)
}

const proxyA = "/v1/namespaces/default/proxies/a"

const minimalBody = `{"spec": {"provider": "local", "port": 3128}}`

func sampleProxies() []v1.Proxy {
	held := running("default", "held", "203.0.113.9")
	held.Status.Held = true
	pending := running("default", "pending", "")
	pending.Status.Phase = v1.PhasePending
	unhealthy := running("default", "sick", "203.0.113.10")
	*unhealthy.Status.Healthy = false
	return []v1.Proxy{
		running("default", "b", "203.0.113.8"), running("default", "a", "203.0.113.7"),
		running("crawl", "v6", "2001:db8::7"), held, pending, unhealthy,
	}
}

func refreshed(s *fixture, t *testing.T) { s.server.Refresh(t.Context()) }

// withStrandedShop adds a Pool that has failed over to its standby entry.
func withStrandedShop(s *fixture, _ *testing.T) {
	p := readyPool("default", "shop")
	p.Spec.Spread = []v1.SpreadEntry{{Provider: "kvm"}, {Provider: "gcp", Standby: true}}
	p.Spec.Rollout.MinReady = "2m"
	p.Status.DeletingReplicas, p.Status.StrandedReplicas = 1, 1
	p.Status.Conditions = append(p.Status.Conditions, v1.Condition{
		Type: v1.ConditionMembersStranded, Status: v1.ConditionTrue, Reason: v1.ReasonDeletesFailing,
		LastTransitionTime: epoch,
	})
	s.fleet.putPools(p)
}

// withShop adds a Pool with its member, and a member whose Pool is missing.
func withShop(s *fixture, t *testing.T) {
	s.fleet.putPools(readyPool("default", "shop"))
	s.fleet.putProxies(memberOf("default", "shop"), memberOf("crawl", "lost"))
	refreshed(s, t)
}

func failing(err error) func(*fixture, *testing.T) {
	return func(s *fixture, _ *testing.T) { s.fleet.fail = err }
}

func panicking(value any) func(*fixture, *testing.T) {
	return func(s *fixture, _ *testing.T) { s.fleet.panicValue = value }
}

// banned loads active bans and an expired one.
func banned(s *fixture, t *testing.T) {
	later := epoch.Add(time.Hour).Unix()
	s.fleet.bans = feedbackmsg.Snapshot{Revision: 1, Bans: map[string]map[string]int64{
		"example.com": {"203.0.113.7": later, "203.0.113.8": epoch.Unix()}, "other.example": {"203.0.113.8": later},
	}}
	refreshed(s, t)
}

func bansUnknown(s *fixture, t *testing.T) { s.server.RefreshList(t.Context()) }

func stale(age time.Duration) func(*fixture, *testing.T) {
	return func(s *fixture, t *testing.T) {
		refreshed(s, t)
		s.clock.advance(age)
		s.fleet.fail = fleet.ErrUnavailable
		refreshed(s, t)
	}
}

var goldenCases = map[string]testCall{
	"put new proxy":        {"PUT", "/v1/namespaces/default/proxies/new", minimalBody, nil, nil},
	"put changed proxy":    {"PUT", proxyA, `{"spec": {"provider": "gcp", "port": 3129}}`, nil, nil},
	"put another provider": {"PUT", proxyA, minimalBody, nil, nil},
	"put with unknown field": {
		"PUT", proxyA,
		`{"spec": {"provider": "gcp", "port": 3128, "placement": {"zon": "europe-west1-b"}}}`, nil, nil,
	},
	"put with misplaced secret": {"PUT", proxyA, `{"cloudInit": "#cloud-config\n"}`, nil, nil},
	"put without port":          {"PUT", proxyA, `{"spec": {"provider": "gcp"}}`, nil, nil},
	"put without provider":      {"PUT", proxyA, `{"spec": {"port": 3128}}`, nil, nil},
	"put invalid value":         {"PUT", proxyA, `{"spec": {"provider": "gcp", "port": 65536}}`, nil, nil},
	"put malformed json":        {"PUT", proxyA, "{\n  \"spec\": oops}", nil, nil},
	"put yaml":                  {"PUT", proxyA, "spec: {}", []string{"Content-Type", "application/yaml"}, nil},
	"put oversized body":        {"PUT", proxyA, strings.Repeat(" ", 1<<20+1), nil, nil},
	"put with cloud init": {
		"PUT", "/v1/namespaces/default/proxies/new",
		`{"spec": {"provider": "local", "port": 1, "cloudInit": {"inline": "#cloud-config"}}}`, nil, nil,
	},
	"put while temporal is down": {"PUT", proxyA, minimalBody, nil, failing(fleet.ErrUnavailable)},
	"put without worker":         {"PUT", proxyA, minimalBody, nil, failing(fmt.Errorf("apply: %w", fleet.ErrNoWorker))},
	"get without worker":         {"GET", proxyA, "", nil, failing(fleet.ErrNoWorker)},
	"put generic conflict":       {"PUT", proxyA, minimalBody, nil, failing(fleet.ErrConflict)},
	"put internal error":         {"PUT", proxyA, minimalBody, nil, failing(fmt.Errorf("dial tcp 10.0.0.1: secret"))},
	"put that panics":            {"PUT", proxyA, minimalBody, nil, panicking("secret")},

	"get":              {"GET", proxyA, "", nil, nil},
	"get not found":    {"GET", "/v1/namespaces/default/proxies/gone", "", nil, nil},
	"get bad name":     {"GET", "/v1/namespaces/default/proxies/Bad_Name", "", nil, nil},
	"delete":           {"DELETE", proxyA, "", nil, nil},
	"delete not found": {"DELETE", "/v1/namespaces/default/proxies/gone", "", nil, nil},
	"delete skipping cleanup": {
		"DELETE", proxyA + "?skipCleanup=true&reason=the+zone+is+closed", "", nil, nil,
	},
	"delete skipping cleanup without reason": {
		"DELETE", proxyA + "?skipCleanup=true", "", nil, nil,
	},
	"list":                        {"GET", "/v1/namespaces/default/proxies", "", nil, nil},
	"list empty":                  {"GET", "/v1/namespaces/empty/proxies", "", nil, nil},
	"list bad name":               {"GET", "/v1/namespaces/-/proxies", "", nil, nil},
	"list while temporal is down": {"GET", "/v1/namespaces/default/proxies", "", nil, failing(fleet.ErrUnavailable)},

	"replace": {"POST", proxyA + "/replace", `{"reason": "banned"}`, nil, nil},
	"replace not found": {
		"POST", "/v1/namespaces/default/proxies/gone/replace", "", nil, nil,
	},
	"replace without instance": {
		"POST", "/v1/namespaces/default/proxies/pending/replace", "", nil, nil,
	},
	"replace without worker": {
		"POST", proxyA + "/replace", "", nil, failing(fleet.ErrNoWorker),
	},
	"replace with key without worker": {
		"POST", proxyA + "/replace", "", []string{"Idempotency-Key", "k"}, failing(fleet.ErrNoWorker),
	},
	"retry":              {"POST", proxyA + "/retry", `{"reason": "the image is there now"}`, nil, nil},
	"hold":               {"POST", proxyA + "/hold", `{"reason": "billing", "for": "1h"}`, nil, nil},
	"hold until resumed": {"POST", proxyA + "/hold", "", nil, nil},
	"hold zero duration": {"POST", proxyA + "/hold", `{"for": "0s"}`, nil, nil},
	"resume":             {"POST", "/v1/namespaces/default/proxies/held/resume", "{}", nil, nil},
	"timeline": {"GET", proxyA + "/timeline", "", nil, func(s *fixture, _ *testing.T) {
		s.fleet.events = []v1.Event{
			{
				At: epoch, Phase: v1.PhasePending, Reason: "QuotaExceeded", Class: "QuotaExceeded",
				Detail: "no more addresses; next attempt at 2026-01-02T03:09:05Z",
			},
			{At: epoch.Add(5 * time.Minute), Phase: v1.PhaseProvisioning, Reason: "Provisioning"},
		}
	}},
	"timeline no events":      {"GET", proxyA + "/timeline", "", nil, nil},
	"timeline not found":      {"GET", "/v1/namespaces/default/proxies/gone/timeline", "", nil, nil},
	"timeline without worker": {"GET", proxyA + "/timeline", "", nil, failing(fleet.ErrNoWorker)},

	"pool put new":               {"PUT", shopPath, poolBody, nil, nil},
	"pool put changed":           {"PUT", shopPath, poolBody, nil, withShop},
	"pool put standby":           {"PUT", shopPath, standbyPoolBody, nil, nil},
	"pool get stranded":          {"GET", shopPath, "", nil, withStrandedShop},
	"pool put as proxy":          {"PUT", proxyA, `{"spec": {"replicas": 1}, "kind": "Pool"}`, nil, nil},
	"pool get":                   {"GET", shopPath, "", nil, withShop},
	"pool get not found":         {"GET", shopPath, "", nil, nil},
	"pool list":                  {"GET", "/v1/pools", "", nil, withShop},
	"pool list empty":            {"GET", "/v1/namespaces/empty/pools", "", nil, withShop},
	"pool scale":                 {"POST", shopPath + "/scale", `{"replicas": 5}`, nil, withShop},
	"pool rotate without worker": {"POST", shopPath + "/rotate", "", nil, failing(fleet.ErrNoWorker)},
	"pool timeline":              {"GET", shopPath + "/timeline", "", nil, withShop},
	"pool member":                {"GET", "/v1/namespaces/default/proxies/shop-1", "", nil, withShop},
	"pool discovery":             {"GET", "/v1/discovery?pool=shop", "", nil, withShop},
	"pool as prometheus":         {"GET", "/v1/discovery?pool=shop&format=prometheus", "", nil, withShop},

	"discovery":                   {"GET", "/v1/discovery", "", nil, refreshed},
	"discovery as text":           {"GET", "/v1/discovery?format=txt", "", nil, refreshed},
	"discovery unknown format":    {"GET", "/v1/discovery?format=xml", "", nil, refreshed},
	"discovery before first list": {"GET", "/v1/discovery", "", nil, nil},
	"discovery stale":             {"GET", "/v1/discovery", "", nil, stale(7 * time.Second)},
	"discovery as text stale":     {"GET", "/v1/discovery?format=txt", "", nil, stale(7 * time.Second)},
	"discovery too old":           {"GET", "/v1/discovery", "", nil, stale(61 * time.Second)},
	"discovery empty pool": {"GET", "/v1/discovery", "", nil, func(s *fixture, t *testing.T) {
		s.fleet.proxies = nil
		refreshed(s, t)
	}},
	"discovery as text empty pool": {"GET", "/v1/discovery?format=txt", "", nil, func(s *fixture, t *testing.T) {
		s.fleet.proxies = nil
		refreshed(s, t)
	}},

	"report ban": {
		"POST", "/v1/discovery/report",
		`{"proxy": "http://203.0.113.7:3128", "domain": "WWW.Example.com", "kind": "banned", "sticky": "k"}`, nil, refreshed,
	},
	"report timeout": {
		"POST", "/v1/discovery/report?namespace=crawl",
		`{"proxy": "default/a", "domain": "example.com", "kind": "timeout"}`, nil, refreshed,
	},
	"report old instance": {
		"POST", "/v1/discovery/report?namespace=crawl",
		`{"proxy": "default/a", "domain": "example.com", "kind": "banned", "egressIP": "192.0.2.1"}`, nil, refreshed,
	},
	"report without alternative": {
		"POST", "/v1/discovery/report?namespace=nobody",
		`{"proxy": "default/a", "domain": "example.com", "kind": "slow"}`, nil, refreshed,
	},
	"report unknown proxy": {
		"POST", "/v1/discovery/report",
		`{"proxy": "http://user:secret@192.0.2.1:3128", "domain": "example.com", "kind": "slow"}`, nil, refreshed,
	},
	"report unknown kind": {
		"POST", "/v1/discovery/report", `{"proxy": "default/a", "domain": "example.com", "kind": "angry"}`, nil, refreshed,
	},
	"report before first list": {
		"POST", "/v1/discovery/report", `{"proxy": "default/a", "domain": "example.com", "kind": "slow"}`, nil, nil,
	},
	"discovery for site that bans": {"GET", "/v1/discovery?format=txt&for=www.example.com", "", nil, banned},
	"pick for site that bans":      {"GET", "/v1/discovery/pick?namespace=default&for=example.com", "", nil, banned},
	"discovery for invalid host":   {"GET", "/v1/discovery?for=a%20b", "", nil, banned},
	"discovery for public suffix":  {"GET", "/v1/discovery?for=co.uk", "", nil, banned},
	"discovery before bans load":   {"GET", "/v1/discovery?for=example.com", "", nil, bansUnknown},

	"providers": {"GET", "/v1/providers", "", nil, nil},
	"providers after check": {"GET", "/v1/providers", "", nil, func(s *fixture, _ *testing.T) {
		at := epoch.Add(time.Minute)
		s.fleet.set(func(f *fakeFleet) {
			f.checks = map[string]v1.ProviderCheck{
				"gcp": {Supported: true, CheckedAt: at, Unlisted: 1, Targets: []v1.ProviderTarget{
					{Target: "europe-west1-b", Ready: true, Reason: "Reachable", Details: map[string]string{"cpus": "24 of 32"}},
					{Target: "us-east1-c", Reason: "Forbidden", Message: "403: compute.instances.list is not granted"},
				}},
				"local": {CheckedAt: at},
				"gone":  {Supported: true, CheckedAt: at},
			}
		})
	}},
	"providers while temporal is down": {"GET", "/v1/providers", "", nil, func(s *fixture, _ *testing.T) {
		s.fleet.set(func(f *fakeFleet) { f.fail = fmt.Errorf("%w: connection refused", fleet.ErrUnavailable) })
	}},
	"providers invalid file": {"GET", "/v1/providers", "", nil, func(s *fixture, _ *testing.T) {
		s.providers.Configuration.State = v1.ConfigurationRetained
		s.providers.Configuration.Error = `providers.yaml: providers[1].name: "Gcp" is not a DNS label`
		s.providers.Configuration.Since = epoch.Add(time.Minute)
	}},
	"providers never loaded": {"GET", "/v1/providers", "", nil, func(s *fixture, _ *testing.T) {
		*s.providers = v1.ProviderList{Items: []v1.Provider{}, Configuration: v1.ProviderConfiguration{
			State: v1.ConfigurationFailed, File: "providers.yaml", Since: epoch, Error: "providers.yaml: is not YAML: line 3",
		}}
	}},
	"providers without file": {"GET", "/v1/providers", "", nil, func(s *fixture, _ *testing.T) {
		s.providers = nil
	}},
	"providers with filter":      {"GET", "/v1/providers?type=local", "", nil, nil},
	"sites":                      {"GET", "/v1/sites?limit=1", "", nil, withTraffic},
	"sites without gateway":      {"GET", "/v1/sites", "", nil, nil},
	"sites invalid host":         {"GET", "/v1/sites?site=a/b", "", nil, nil},
	"health":                     {"GET", "/healthz", "", nil, failing(fleet.ErrUnavailable)},
	"readiness":                  {"GET", "/readyz", "", nil, refreshed},
	"readiness before list":      {"GET", "/readyz", "", nil, nil},
	"readiness without temporal": {"GET", "/readyz", "", nil, stale(0)},
	"unknown path":               {"GET", "/v2", "", nil, nil},
	"unknown method":             {"POST", proxyA, "", nil, nil},
}

func TestResponses_MatchGoldenFiles(t *testing.T) {
	t.Parallel()
	golden := filepath.Join("testdata", "golden")
	t.Run("golden", func(t *testing.T) {
		t.Parallel()
		for name, call := range goldenCases {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				got := formatResponse(t, call, call.send(t))
				path := filepath.Join(golden, strings.ReplaceAll(name, " ", "-")+".txt")
				if *update {
					require.NoError(t, os.WriteFile(path, []byte(got), 0o600))
				}
				want, err := os.ReadFile(path)
				require.NoError(t, err)
				require.Equal(t, string(want), got)
			})
		}
	})
	files, err := os.ReadDir(golden)
	require.NoError(t, err)
	for _, file := range files {
		_, ok := goldenCases[strings.ReplaceAll(strings.TrimSuffix(file.Name(), ".txt"), "-", " ")]
		require.True(t, ok, "no test case for %s", file.Name())
	}
}

// send sends the request to a new server.
func (c testCall) send(t *testing.T) *httptest.ResponseRecorder {
	t.Helper()
	s := newFixture(sampleProxies()...)
	if c.setup != nil {
		c.setup(s, t)
	}
	return s.do(t, c.method, c.target, c.body, c.headers...)
}

// formatResponse renders an exchange in the format of the golden files.
func formatResponse(t *testing.T, c testCall, resp *httptest.ResponseRecorder) string {
	t.Helper()
	var out bytes.Buffer
	fmt.Fprintf(&out, "%s %s\n\n%d %s\n", c.method, c.target, resp.Code, http.StatusText(resp.Code))
	for _, name := range slices.Sorted(maps.Keys(resp.Header())) {
		fmt.Fprintf(&out, "%s: %s\n", name, strings.Join(resp.Header()[name], ", "))
	}
	out.WriteByte('\n')
	if strings.Contains(resp.Header().Get("Content-Type"), "json") {
		require.NoError(t, json.Indent(&out, resp.Body.Bytes(), "", "  "))
	} else {
		out.Write(resp.Body.Bytes())
	}
	return out.String()
}
