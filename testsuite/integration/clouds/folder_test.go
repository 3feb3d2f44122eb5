//go:build tools

package clouds

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
	"github.com/egressfleet/egressfleet/testsuite/harness/traffic"
)

// publicAddress is this machine's, according to the health target. It is reserved for documentation.
const publicAddress = "203.0.113.7"

// folderFixture is a fleet folder that init wrote. Only variables change its ports.
type folderFixture struct {
	*fixture
	site    *httptest.Server // also the health target
	gateway string           // host:port
	served  *sync.Map        // its keys are the addresses that any client has got responses through
}

func newFolderFixture(t *testing.T, provider string) folderFixture {
	t.Helper()
	port := fleettest.Port(t)
	site := testsite.Start(t, testsite.Options{Answer: serveAddress}).Secure
	f := folderFixture{newFixture(t), site, fmt.Sprint("127.0.0.1:", port), new(sync.Map)}
	f.ConfigureDev()
	f.Setenv("EGRESSFLEET_GATEWAY_PORT", port)
	f.Setenv("EGRESSFLEET_GATEWAY_ALLOW_PRIVATE_TARGETS", true) // the site is on loopback
	f.Setenv("AWS_EC2_METADATA_DISABLED", true)
	f.Trust(site)
	f.Run("egressfleet", "init", "--provider", provider, "--health-target", f.site.Listener.Addr().String())
	f.LiftLimits("egressfleet.yaml")
	return f
}

// serveAddress responds with the address of a guest, or with publicAddress to any other client.
func serveAddress(w http.ResponseWriter, _ *http.Request, v testsite.Visit) {
	host := v.Exit()
	if host == "127.0.0.1" {
		host = publicAddress
	}
	_, _ = io.WriteString(w, host)
}

// client returns a function that requests the site through the Pool, on a new connection, and
// notes in f.served the address that the site saw.
func (f folderFixture) client() func() error {
	transport := f.site.Client().Transport.(*http.Transport).Clone()
	transport.DisableKeepAlives = true
	transport.Proxy = http.ProxyURL(&url.URL{
		Scheme: "http", Host: f.gateway, User: url.UserPassword("pool-default", strings.TrimSpace(f.Read("token"))),
	})
	return func() error {
		r := traffic.Send(f.T.Context(), transport, http.MethodGet, f.site.URL)
		if r.Err == nil {
			f.served.Store(r.Body, true)
		}
		return r.Err
	}
}

// waitServing waits until the Pool has two members, with other addresses than those in old, and
// requests have gone through both. It returns them by address.
func (f folderFixture) waitServing(old map[string]v1.Proxy) (members map[string]v1.Proxy) {
	f.T.Helper()
	fleettest.Eventually(f.T, func() bool {
		var list struct{ Items []v1.Proxy }
		out, _ := f.TryRun("egressfleet", "get", "-o", "json")
		_ = json.Unmarshal([]byte(out), &list)
		members = map[string]v1.Proxy{}
		for _, p := range list.Items {
			if _, isOld := old[p.Status.IP]; !isOld && p.Status.IP != "" {
				members[p.Status.IP] = p
			}
		}
		return len(list.Items) == 2 && len(members) == 2
	}, "the Pool does not have two new members")

	// The requests of all clients count, because they share the gateway's rotation. sendRequests makes about
	// five between two polls, so a poll can be every sixth request, and always get the same one of two members.
	f.served.Clear()
	request := f.client()
	fleettest.Eventually(f.T, func() bool {
		_ = request()
		for address := range members {
			if _, ok := f.served.Load(address); !ok {
				return false
			}
		}
		return true
	}, "requests do not go through both members")
	return members
}
