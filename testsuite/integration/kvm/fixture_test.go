//go:build integration && linux

package kvm

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/jaeger"
	"github.com/egressfleet/egressfleet/testsuite/harness/kvmlab"
	"github.com/egressfleet/egressfleet/workflows/health"
)

// siteName is a name of kvmlab.TargetIP, once guest.addNames has added it.
const siteName = "confidential-site.example"

// fixture is the built worker with the Pool and the secrets that "init --provider kvm" wrote into the
// directory fleet, and a provider for the lab's hosts.
type fixture struct {
	*fleettest.Env
	*backend
	fleet   *fleet.Client
	roots   *x509.CertPool // trusts the probe target
	jaeger  *jaeger.Server
	login   string // user:password
	gateway string // host:port
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{Env: fleettest.New(t), backend: newBackend(t), jaeger: jaeger.Start(t)}
	f.Vars = f.jaeger.Env()
	f.StartTemporal()
	f.fleet = fleet.New(f.DialTemporal(), installation)
	f.serveTarget()
	f.Setenv("SSL_CERT_FILE", f.Path("target.pem"))
	f.Run("egressfleet", "init", "fleet", "--provider", "kvm", "--health-target", kvmlab.TargetIP+":443")
	f.login = strings.TrimSpace(f.Read("fleet/secrets/proxy/login"))
	// The Pool refers to these names in init's providers file. KVM_RELEASE decides which Debian really boots.
	f.cfg.Images["debian-13"], f.cfg.MachineTypes["small"] = f.cfg.Images[debian], f.cfg.MachineTypes[debian]
	delete(f.cfg.Images, debian)
	config, err := json.Marshal(map[string]any{
		"providers": []any{map[string]any{"name": "kvm", "type": "kvm", "kvm": f.cfg}},
	})
	require.NoError(t, err)
	f.Write("providers.yaml", string(config)) // JSON is valid YAML
	port := fleettest.Port(t)
	f.gateway = fmt.Sprintf("127.0.0.1:%d", port)
	f.Setenv("EGRESSFLEET_ROLES", "api,gateway,worker")
	upstreams := f.Write("upstreams.txt", "127.0.0.1:1\n") // a list cannot be empty; testCapture replaces it
	f.WriteConfig(installation, fmt.Sprintf(`steadyPoll: 2s
secretsDir: %s
health: {target: "%s:443"}
gateway: {port: %d, upstreamsFile: %s, sites: %s}
`, f.Path("fleet/secrets"), kvmlab.TargetIP, port, upstreams, fleettest.NoLimits))
	f.StartWorker()
	return f
}

// serveTarget serves the probe target and writes its certificate to target.pem.
func (f *fixture) serveTarget() {
	server, err := echo.New(kvmlab.TargetIP, siteName)
	require.NoError(f.T, err)
	f.roots = server.Roots()
	require.NoError(f.T, server.WriteCertificate(f.Path("target.pem")))
	l, err := new(net.ListenConfig).Listen(f.T.Context(), "tcp", kvmlab.TargetIP+":443")
	require.NoError(f.T, err)
	fleettest.ServeEcho(f.T, server, l)
}

// endpoints is like Endpoints but requires discovery to be available.
func (f *fixture) endpoints() []string {
	return strings.Fields(string(f.Expect(http.StatusOK, http.MethodGet, "/v1/discovery?format=txt", nil)))
}

func (f *fixture) waitDiscovered(endpoint string) {
	f.T.Helper()
	fleettest.Eventually(f.T, func() bool {
		list := f.endpoints()
		return len(list) == 1 && list[0] == endpoint
	})
}

// probe runs a health round.
func (f *fixture) probe() {
	f.T.Helper()
	var r health.Result
	require.NoError(f.T, f.fleet.RunSweep(f.T.Context(), schedules.HealthRound(), health.Input{}, &r))
	require.Empty(f.T, r.Faults)
}

// waitHealthy runs health rounds until a proxy's guest has booted and passes.
func (f *fixture) waitHealthy(name string) v1.Proxy {
	f.T.Helper()
	deadline := time.NewTimer(bootTimeout)
	defer deadline.Stop()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		p := f.Get(name)
		if p.Status.Phase == v1.PhaseRunning {
			f.probe()
			p = f.Get(name)
		}
		if c, _ := p.Status.Condition(v1.ConditionHealthy); c.Status == v1.ConditionTrue {
			return p
		}
		select {
		case <-ticker.C:
		case <-deadline.C:
			require.Fail(f.T, "not healthy", "after %s: %+v", bootTimeout, p.Status)
		}
	}
}

// bootTimeout allows for an emulated Debian that installs packages on a busy machine.
const bootTimeout = 10 * time.Minute

// fetch requests the probe target through the Pool.
func (f *fixture) fetch() string {
	f.T.Helper()
	f.waitRouted("pool-default")
	return fleettest.Fetch(f.T, "http://pool-default:x@"+f.gateway, "https://"+kvmlab.TargetIP+"/", f.roots)
}

// waitRouted waits until the gateway has a working upstream for a user name. It learns of one later
// than discovery does.
func (f *fixture) waitRouted(selector string) {
	f.T.Helper()
	const target = kvmlab.TargetIP + ":443"
	fleettest.Eventually(f.T, func() bool {
		status, _ := send(f.T, f.gateway, nil, "CONNECT "+target, target, authorization(selector+":x"))
		return status == http.StatusOK
	})
}
