//go:build tools && linux

package snippets

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

const apiAddress = "127.0.0.1:8080"

// sampleCount is the number of proxies that `make run` creates.
const sampleCount = 2

// fixture is the fleet of `make run` on its default ports, and a local example.com.
type fixture struct {
	fleettest.API
	site      *site
	egressIPs []string
	env       *fleettest.Env
	token     string // $TOKEN of the snippets
	proxy     string // $PROXY of the snippets
}

// documentedPorts serialises the fixtures, which all listen on the ports that the guides name.
var documentedPorts sync.Mutex

// newSiteFixture returns a fixture without a fleet.
func newSiteFixture(t *testing.T) *fixture {
	t.Helper()
	documentedPorts.Lock()
	t.Cleanup(documentedPorts.Unlock)
	return &fixture{API: fleettest.NewAPI(t, "http://"+apiAddress), site: newSite(t), env: fleettest.New(t)}
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := newSiteFixture(t)
	env := f.env
	env.InstanceDir = env.Path("dev/instances")
	env.Setenv("EGRESSFLEET_DEV_DIR", env.Path("dev"))
	env.Setenv("EGRESSFLEET_SECRET_EXITS_LOGIN", upstreamUser+":"+upstreamPassword)
	env.Setenv("EGRESSFLEET_GATEWAY_INTERCEPT_SITE_CA", f.site.roots) // the gateway fetches the site's robots.txt
	env.StartDev()
	env.Run("egressfleet", "delete", "pool", "sample", "--force", "--wait") // the checks hold and count the two proxies

	// Wait for the first probes, which would otherwise move sticky keys during a test.
	env.Run("egressfleet", "health", "run")
	fleettest.Eventually(t, func() bool {
		f.egressIPs = nil
		for _, p := range f.discovery().Proxies {
			if !p.Unprobed {
				f.egressIPs = append(f.egressIPs, p.EgressIP)
			}
		}
		return len(f.egressIPs) == sampleCount
	})
	require.NotContains(t, f.egressIPs, "")
	return f
}

func (f *fixture) discovery() (list v1.Discovery) {
	f.T.Helper()
	require.NoError(f.T, json.Unmarshal(f.Expect(http.StatusOK, http.MethodGet, "/v1/discovery", nil), &list))
	return list
}

func (f *fixture) hold(name string)   { f.post(name, "hold", false) }
func (f *fixture) resume(name string) { f.post(name, "resume", true) }

// post requests an action on a proxy and waits until discovery reflects it.
func (f *fixture) post(name, action string, wantListed bool) {
	f.T.Helper()
	f.Expect(http.StatusOK, http.MethodPost, fleettest.ProxyPath(name)+"/"+action, nil)
	fleettest.Eventually(f.T, func() bool {
		return wantListed == slices.ContainsFunc(f.discovery().Proxies, func(e v1.Endpoint) bool { return e.Name == name })
	})
}

// serve runs handler on address until the test ends.
func (f *fixture) serve(address string, handler http.HandlerFunc) {
	f.T.Helper()
	listener, err := new(net.ListenConfig).Listen(f.T.Context(), "tcp", address)
	require.NoError(f.T, err)
	server := httptest.NewUnstartedServer(handler)
	_ = server.Listener.Close()
	server.Listener = listener
	server.Start()
	f.T.Cleanup(server.Close)
}
