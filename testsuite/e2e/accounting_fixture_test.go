package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
)

const cloudReplicas = 3

// cloudFleet is a fleet folder with a Pool on a fake Compute Engine, and a standby on another.
type cloudFleet struct {
	*supervisedFleet
	primary, standby *gcefake.Server
	targetDown       atomic.Bool
	outage           vmOutage // of the primary
}

func newCloudFleet(t *testing.T) *cloudFleet {
	t.Helper()
	return newCloudFleetOn(t, gcefake.Options{})
}

func newCloudFleetOn(t *testing.T, primary gcefake.Options) *cloudFleet {
	t.Helper()
	f := &cloudFleet{}
	target := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	target.Listener = switchedListener{target.Listener, &f.targetDown}
	target.Config.ErrorLog = log.New(io.Discard, "", 0)
	target.StartTLS()
	t.Cleanup(target.Close)
	f.supervisedFleet = newSupervisedFleetOf(t, "--provider", "gcp", "--health-target", target.Listener.Addr().String())
	f.trust(target)
	f.Setenv("EGRESSFLEET_GATEWAY_ALLOW_PRIVATE_TARGETS", "true")
	f.outage.port = f.proxyPort
	t.Cleanup(f.outage.end)
	f.primary = guest.GCEWhere(t, primary, f.outage.works)
	f.standby = guest.GCE(t, gcefake.Options{})

	const entry = `- name: %s
  type: gcp
  price: {currency: USD, instance: 26.765, address: 3.65} # 1.00 a day
  gcp: {project: example-proj, zones: [us-central1-a], firewall: managed, sourceRanges: [127.0.0.0/8],
    endpoint: "%s", insecureNoAuthentication: true}
`
	f.Write("providers.yaml",
		"providers:\n"+fmt.Sprintf(entry, "primary", f.primary.URL)+fmt.Sprintf(entry, "standby", f.standby.URL))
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
`, cloudReplicas, f.proxyPort))
	return f
}

// vms returns the names of the VMs in both clouds.
func (f *cloudFleet) vms() (names []string) {
	for _, cloud := range []*gcefake.Server{f.primary, f.standby} {
		for _, vm := range cloud.Instances() {
			names = append(names, vm.GetName())
		}
	}
	return names
}

// read decodes the output of "get".
func (f *cloudFleet) read(c require.TestingT, result any, args ...string) {
	out, err := f.Command("starter", append([]string{"get", "-o", "json"}, args...)...).Output()
	require.NoError(c, err)
	require.NoError(c, json.Unmarshal(out, result), "%s", out)
}

// shownVMs returns the names of the VMs that "get" shows.
func (f *cloudFleet) shownVMs(c require.TestingT) (names []string) {
	var list struct{ Items []v1.Proxy }
	f.read(c, &list)
	for _, p := range list.Items {
		if p.Status.ProviderID != "" {
			names = append(names, path.Base(p.Status.ProviderID))
		}
	}
	return names
}

func (f *cloudFleet) pool(c require.TestingT) (p v1.Pool) {
	f.read(c, &p, "pool", "default")
	return p
}

// waitOneSet waits until the clouds have the Pool's members and nothing else, and returns their VMs.
func (f *cloudFleet) waitOneSet(timeout time.Duration) (vms []string) {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		p := f.pool(c)
		require.Equal(c, cloudReplicas, p.Status.ReadyReplicas, "%+v", p.Status)
		vms = f.vms()
		require.ElementsMatch(c, vms, f.shownVMs(c))
		require.Len(c, vms, cloudReplicas, "%+v", p.Status)
	}, timeout, time.Second)
	return vms
}

// rotate replaces every member, and returns the new VMs.
func (f *cloudFleet) rotate() []string {
	f.T.Helper()
	f.starter("rotate", "default", "--wait")
	return f.waitOneSet(fleettest.Timeout)
}

// killDoctor kills a "doctor --create" while its VM exists.
func (f *cloudFleet) killDoctor() {
	f.T.Helper()
	before := len(f.primary.Instances())
	// The doctor cannot delete its VM, however late the kill comes. Nor can the fleet delete any meanwhile.
	allowDeletes := f.primary.Inject(gcefake.Fault{Method: "instances.delete", Hang: true})
	defer allowDeletes()
	doctor := fleettest.Start(f.T, f.Command("starter", "doctor", "--create", "--yes", "--provider", "primary"))
	doctor.WaitUntil(func() bool { return len(f.primary.Instances()) > before })
	doctor.Kill()
}

// removeState removes the state directory. A running "up" may be writing it again, so it is moved first.
func (f *cloudFleet) removeState() {
	f.T.Helper()
	lost := f.T.TempDir() + "/state"
	require.NoError(f.T, os.Rename(f.Path("state"), lost))
	require.NoError(f.T, os.RemoveAll(lost))
}

// requireDownLeavesNothing also requires that "up" has stopped, or it could create the VMs again.
func (f *cloudFleet) requireDownLeavesNothing() {
	f.T.Helper()
	require.Contains(f.T, f.starter("down"), "no instance is left on primary, standby")
	require.NoError(f.T, f.up.Wait())
	for _, cloud := range []*gcefake.Server{f.primary, f.standby} {
		require.Empty(f.T, cloud.Instances())
		require.Empty(f.T, cloud.Disks())
	}
}

func (f *cloudFleet) waitOutput(text string) {
	f.T.Helper()
	f.up.WaitUntil(func() bool { return strings.Contains(f.up.Log.String(), text) })
}

// switchedListener closes each connection at once while down is true.
type switchedListener struct {
	net.Listener
	down *atomic.Bool
}

func (l switchedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || !l.down.Load() {
			return conn, err
		}
		_ = conn.Close()
	}
}

// vmOutage stops the proxies of a cloud's VMs, including those that are created meanwhile.
type vmOutage struct {
	port int

	mu     sync.Mutex
	active bool
	silent map[netip.Addr]net.Listener // nil if the VMs refuse connections
	only   netip.Addr                  // if valid, the other VMs work
}

// begin makes the VMs refuse connections or, if silent, accept them and never answer.
func (o *vmOutage) begin(silent bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.active = true
	if silent {
		o.silent = map[netip.Addr]net.Listener{}
	}
}

// hang makes one VM silent.
func (o *vmOutage) hang(address netip.Addr) {
	o.mu.Lock()
	o.only = address
	o.mu.Unlock()
	o.begin(true)
}

func (o *vmOutage) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.active = false
	for _, l := range o.silent {
		_ = l.Close()
	}
	o.silent = nil
}

// works is the callback of guest.GCEWhere. It takes the port of a silent VM once the guest has released it.
func (o *vmOutage) works(m guest.Machine) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.only.IsValid() && m.Address != o.only {
		return true
	}
	if o.silent != nil && o.silent[m.Address] == nil {
		if l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: m.Address.AsSlice(), Port: o.port}); err == nil {
			o.silent[m.Address] = l
		}
	}
	return !o.active
}
