//go:build integration && linux

package kvm

import (
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/certpin"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/kvmlab"
)

// These guests boot the cloud-init of a new gcp folder, in which the power-off timer's day is shortened to seconds.

const (
	cloudInitFile = "secrets/proxy/cloud-init"
	requestMarks  = "/var/log/squid/used"
)

// holdEachCheck is an entry of write_files. The timer still starts each check, but the check then waits until the
// test ends the day. No request has to beat the timer, however slow the guest is.
const holdEachCheck = `  - path: /etc/systemd/system/poweroff-unused.service.d/hold.conf
    content: |
      [Service]
      ExecStartPre=/bin/sh -ec 'mkfifo /run/end-of-day; cat /run/end-of-day'
`

// releaseCheck renames the pipe first, so that a pipe with the old name can only be that of the next check.
const (
	releaseCheck = "mv /run/end-of-day /run/ended; echo >/run/ended"
	awaitCheck   = "until [ -p /run/end-of-day ]; do sleep 1; done"
)

func TestPowerOff_SparesAProbedGuestAndStopsAnAbandonedOne(t *testing.T) {
	f := newPowerOffFixture(t)
	f.serveTarget()
	f.Edit(cloudInitFile, "write_files:\n", "write_files:\n"+holdEachCheck)
	g := f.boot("probed")
	f.await("Squid to listen", func() bool { return fleettest.Listening(g.proxy) })
	g.run(t, "systemctl is-enabled poweroff-unused.timer; "+awaitCheck)

	for range 3 {
		f.probeGuest(g)
		g.run(t, "until [ -s "+requestMarks+" ]; do sleep 1; done") // Squid marks a tunnel after it has closed
		g.rotateLogs(t)
		require.Equal(t, ".\n", g.run(t, "cat "+requestMarks))
		g.run(t, releaseCheck+"; "+awaitCheck)
		require.Empty(t, g.run(t, "cat "+requestMarks))
	}

	// The fleet is gone, and only strangers call.
	for _, headers := range []string{"", authorization(g.login + "x")} {
		require.Equal(t, http.StatusProxyAuthRequired, g.connect(t, kvmlab.TargetIP+":443", headers))
		require.Equal(t, http.StatusProxyAuthRequired, g.get(t, kvmlab.TargetIP, headers))
	}
	require.Empty(t, g.run(t, "cat "+requestMarks))
	// The agent may be gone before it can report the command's result.
	g.callAgent(t, "guest-exec", `{"path": "/bin/sh", "arg": ["-c", "`+releaseCheck+`"]}`)
	f.awaitPowerOff(g)
}

func TestPowerOff_StopsAGuestThatNeverGetsSquid(t *testing.T) {
	f := newPowerOffFixture(t)
	f.Edit(cloudInitFile, "squid openssl", "no-such-package")
	f.awaitPowerOff(f.boot("no-squid"))
}

// powerOffFixture runs no fleet, so a guest gets only the test's requests.
type powerOffFixture struct {
	*fixture
	certificate string // its SHA-256
}

func newPowerOffFixture(t *testing.T) powerOffFixture {
	t.Helper()
	f := &fixture{Env: fleettest.New(t), backend: newBackend(t)}
	f.Run("egressfleet", "init", "--provider", "gcp", "--health-target", kvmlab.TargetIP+":443")
	f.Edit(cloudInitFile, "OnBootSec=24h", "OnBootSec=5s")
	f.Edit(cloudInitFile, "OnUnitActiveSec=24h", "OnUnitActiveSec=5s\n      AccuracySec=1s")
	f.login = strings.TrimSpace(f.Read("secrets/proxy/login"))
	certificate, err := certpin.Parse([]byte(f.Read("secrets/proxy/certificate")), time.Now())
	require.NoError(t, err)
	return powerOffFixture{f, certificate.SHA256}
}

// boot creates a guest, and returns once it has an address.
func (f powerOffFixture) boot(uid string) guest {
	t := f.T
	t.Helper()
	req := request(uid)
	req.Placement.MachineType = debian
	req.Placement.Image = debian
	req.CloudInit = []byte(f.Read(cloudInitFile))

	p := f.open(t, installation)
	preparer, ok := providers.As[providers.Preparer](p)
	require.True(t, ok)
	require.NoError(t, preparer.Prepare(t.Context(), req))
	id, err := p.Create(t.Context(), req)
	require.NoError(t, err)
	t.Cleanup(func() { f.remove(t, req.Name) })

	var ip string
	f.await("an address", func() bool {
		instance, err := p.Get(t.Context(), id)
		if err == nil {
			ip = instance.IP
		}
		return ip != ""
	})
	host, domain := f.locate(t, id)
	return guest{host, domain, net.JoinHostPort(ip, "3128"), certpin.Config(f.certificate), f.login}
}

// probeGuest sends the health probe of a running fleet.
func (f powerOffFixture) probeGuest(g guest) {
	f.T.Helper()
	credentials, err := probe.ParseCredentials(g.login)
	require.NoError(f.T, err)
	const limit = bootTimeout
	prober := probe.Prober{
		Limits: probe.Limits{Dial: limit, Answer: limit, Handshake: limit, Request: limit, Total: limit},
	}
	verdict := prober.Probe(f.T.Context(),
		probe.Target{Host: kvmlab.TargetIP, Port: 443, Roots: f.roots},
		probe.Proxy{Address: g.proxy, Credentials: credentials, TLS: true, Certificate: f.certificate})
	require.Equal(f.T, v1.ReasonHealthy, verdict.Reason, verdict.Text)
}

// rotateLogs runs the nightly job of Squid's package, and waits until Squid has opened its logs again.
func (g guest) rotateLogs(t *testing.T) {
	t.Helper()
	g.run(t, `logrotate --force /etc/logrotate.d/squid
until grep -qs helperOpenServers /var/log/squid/cache.log; do sleep 1; done`)
}

// awaitPowerOff does not accept a guest that has halted or crashed.
func (f powerOffFixture) awaitPowerOff(g guest) {
	f.T.Helper()
	f.await("the power-off", func() bool {
		state, err := g.host.Virsh(f.T.Context(), "domstate", "--reason", g.domain)
		return err == nil && strings.TrimSpace(state) == "shut off (shutdown)"
	})
}

// await has a limit only so that a failure does not use up the suite's time.
func (f powerOffFixture) await(what string, condition func() bool) {
	f.T.Helper()
	f.T.Logf("waiting for %s", what)
	require.Eventually(f.T, condition, 3*bootTimeout, 2*time.Second, "waiting for %s", what)
}
