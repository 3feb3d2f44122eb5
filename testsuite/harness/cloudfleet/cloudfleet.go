// Package cloudfleet is a fleet folder on two fake clouds, for tests that judge the real programs by a cloud's own
// record of its VMs.
package cloudfleet

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// Replicas is the size of the Pool.
const Replicas = 3

// Fleet is a fleet folder with a Pool on a fake Compute Engine, and a standby on another.
type Fleet struct {
	*fleettest.Supervised
	Primary, Standby *gcefake.Server
	TargetDown       atomic.Bool
	Outage           VMOutage // of the primary
}

// New writes the folder and starts the clouds, but not "up".
func New(t *testing.T) *Fleet {
	t.Helper()
	return NewOn(t, gcefake.Options{})
}

// NewOn is like New, with options for the primary cloud.
func NewOn(t *testing.T, primary gcefake.Options) *Fleet {
	t.Helper()
	f := &Fleet{}
	target := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	target.Listener = switchedListener{target.Listener, &f.TargetDown}
	target.Config.ErrorLog = log.New(io.Discard, "", 0)
	target.StartTLS()
	t.Cleanup(target.Close)
	f.Supervised = fleettest.NewSupervisedOf(t, "--provider", "gcp", "--health-target", target.Listener.Addr().String())
	f.Trust(target)
	f.Setenv("EGRESSFLEET_GATEWAY_ALLOW_PRIVATE_TARGETS", "true")
	f.Outage.port = f.ProxyPort
	t.Cleanup(f.Outage.End)
	f.Primary = guest.GCEWhere(t, primary, f.Outage.works)
	f.Standby = guest.GCE(t, gcefake.Options{})

	const entry = `- name: %s
  type: gcp
  price: {currency: USD, instance: 26.765, address: 3.65} # 1.00 a day
  gcp: {project: example-proj, zones: [us-central1-a], firewall: managed, sourceRanges: [127.0.0.0/8],
    endpoint: "%s", insecureNoAuthentication: true}
`
	f.Write("providers.yaml",
		"providers:\n"+fmt.Sprintf(entry, "primary", f.Primary.URL)+fmt.Sprintf(entry, "standby", f.Standby.URL))
	f.Write("egressfleet.yaml", strings.Replace(f.Read("egressfleet.yaml"), "{provider: gcp,", "{provider: primary,", 1))
	f.Write("pool.yaml", fmt.Sprintf(`kind: Pool
metadata: {name: default}
spec:
  replicas: %d
  spread: [{provider: primary}, {provider: standby, standby: true}]
  rollout: {maxSurge: 100%%}
  template:
    spec:
      port: %d
      authRef: {name: proxy, key: login}
      tls: {name: proxy, key: certificate}
      cloudInit: {secretRef: {name: proxy, key: cloud-init}}
      drainTimeout: 1s
      healthCheck: {replaceAfter: 10s}
`, Replicas, f.ProxyPort))
	return f
}

// VMs returns the names of the VMs in both clouds.
func (f *Fleet) VMs() (names []string) {
	for _, cloud := range []*gcefake.Server{f.Primary, f.Standby} {
		for _, vm := range cloud.Instances() {
			names = append(names, vm.GetName())
		}
	}
	return names
}

// read decodes the output of "get".
func (f *Fleet) read(c require.TestingT, result any, args ...string) {
	out, err := f.Command("egressfleet", append([]string{"get", "-o", "json"}, args...)...).Output()
	require.NoError(c, err)
	require.NoError(c, json.Unmarshal(out, result), "%s", out)
}

// Members returns the proxies that "get" shows.
func (f *Fleet) Members() []v1.Proxy {
	var list struct{ Items []v1.Proxy }
	f.read(f.T, &list)
	return list.Items
}

// ShownVMs returns the names of the VMs that "get" shows.
func (f *Fleet) ShownVMs(c require.TestingT) (names []string) {
	var list struct{ Items []v1.Proxy }
	f.read(c, &list)
	for _, p := range list.Items {
		if p.Status.ProviderID != "" {
			names = append(names, path.Base(p.Status.ProviderID))
		}
	}
	return names
}

// Pool returns the Pool as "get" shows it.
func (f *Fleet) Pool(c require.TestingT) (p v1.Pool) {
	f.read(c, &p, "pool", "default")
	return p
}

// WaitOneSet waits until the clouds have the Pool's members and nothing else, and returns their VMs.
func (f *Fleet) WaitOneSet(timeout time.Duration) (vms []string) {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		p := f.Pool(c)
		require.Equal(c, Replicas, p.Status.ReadyReplicas, "%+v", p.Status)
		vms = f.VMs()
		require.ElementsMatch(c, vms, f.ShownVMs(c))
		require.Len(c, vms, Replicas, "%+v", p.Status)
	}, timeout, time.Second)
	return vms
}

// Rotate replaces every member, and returns the new VMs.
func (f *Fleet) Rotate() []string {
	f.T.Helper()
	f.CLI("rotate", "default", "--wait")
	return f.WaitOneSet(fleettest.Timeout)
}

// RequireEveryMemberServes sends requests until a site has seen the address of each ready member.
func (f *Fleet) RequireEveryMemberServes() {
	f.T.Helper()
	site := testsite.Hello(f.T)
	fleettest.Eventually(f.T, func() bool {
		require.Equal(f.T, http.StatusOK, fleettest.StatusThrough(f.T, f.PoolURL(f.Read("token")), site.Plain.URL))
		served := testsite.ExitsOf(site.Visits(), false)
		return !slices.ContainsFunc(f.Members(), func(member v1.Proxy) bool {
			_, isReady := v1.EndpointOf(member)
			hasServed := slices.Contains(served, member.Status.IP)
			return isReady && !hasServed
		})
	})
}

// RequireDownLeavesNothing also requires that "up" has stopped, or it could create the VMs again.
func (f *Fleet) RequireDownLeavesNothing() {
	f.T.Helper()
	require.Contains(f.T, f.CLI("down"), "no instance is left on primary, standby")
	require.NoError(f.T, f.Up.Wait())
	for _, cloud := range []*gcefake.Server{f.Primary, f.Standby} {
		require.Empty(f.T, cloud.Instances())
		require.Empty(f.T, cloud.Disks())
	}
}
