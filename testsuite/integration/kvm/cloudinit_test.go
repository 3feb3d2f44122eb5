//go:build integration && linux

package kvm

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/kvmlab"
)

// This file checks a guest that booted init's cloud-init, which is docs/samples/cloud-init.yaml with
// TLS. Every destination is in the guest or in the lab's network namespace, which has no route out.

const samplesDir = "../../../docs/samples/"

// serveHeaders responds with the request's headers, on all of the lab's addresses.
func serveHeaders(t *testing.T, port string) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", ":"+port)
	require.NoError(t, err)
	server := &httptest.Server{Listener: l, Config: &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _ = r.Header.Write(w) }),
	}}
	server.Start()
	t.Cleanup(server.Close)
}

// The image lacks the guest agent, so running a command shows that the provider's vendor-data
// installed it although the user-data has its own commands.
func (g guest) testInstallation(t *testing.T) {
	// cloud-init's overall status is an error, because the lab's image has no locales.
	stages := g.run(t, "cloud-init status --wait || true; grep -o 'finish: .*' /var/log/cloud-init.log")
	for _, module := range []string{"scripts-vendor", "scripts-user"} {
		assert.Contains(t, stages, "/config-"+module+": SUCCESS")
	}
	g.run(t, "systemctl is-enabled squid; systemctl is-active squid; test ! -e /etc/squid/login")
	for _, file := range []string{"/etc/squid/passwords", "/etc/squid/tls.key"} {
		assert.Equal(t, "640 root proxy\n", g.run(t, "stat -c '%a %U %G' "+file), file)
	}
	assert.Empty(t, g.run(t, "runuser -u nobody -- grep -rls 'PRIVATE KEY' "+
		"/etc/squid /var/lib/cloud /run/cloud-init /var/log || true"), "any user can read the key")
	assert.Equal(t, "1\n", g.run(t, "grep -c 'Starting Squid Cache' /var/log/squid/cache.log"),
		"Squid must not start before it has a password")
	logs := g.run(t, "cat /var/log/cloud-init*.log /var/log/squid/*.log")
	assert.NotContains(t, logs, passwordOf(g.login))
	assert.NotContains(t, logs, "PRIVATE KEY")
	assert.Contains(t, g.run(t, "cat /sys/bus/pci/devices/*/class"), "0x030000", "no VGA controller")
}

// testAutomaticUpdates runs the daily job. As on Ubuntu, the image has told it to install updates.
func (g guest) testAutomaticUpdates(t *testing.T) {
	require.Contains(t, g.run(t, "apt-config dump APT::Periodic"), `Unattended-Upgrade "1"`)
	g.run(t, "/usr/lib/apt/apt.systemd.daily install")
	assert.NotContains(t, g.run(t, "ls /var/log/unattended-upgrades"), "unattended-upgrades.log")
}

func (g guest) testSwap(t *testing.T) {
	assert.Equal(t, "/swapfile\n", g.run(t, "swapon --show=NAME --noheadings"))
	g.run(t, "swapoff /swapfile; swapon --all") // as a reboot does
	assert.Equal(t, "/swapfile\n", g.run(t, "swapon --show=NAME --noheadings"))
}

// testKill sends the signal that the kernel sends when it is out of memory.
func (g guest) testKill(t *testing.T) {
	g.run(t, `systemctl kill --signal KILL squid
until [ "$(systemctl show --value --property NRestarts squid)" = 1 ] && systemctl is-active squid; do
  if systemctl is-failed squid; then exit 1; fi
  sleep 1
done`)
	assert.Equal(t, http.StatusOK, g.connect(t, kvmlab.TargetIP+":443", authorization(g.login)))
}

// testFailedInstall repeats the first boot's commands without Squid, and without the repository
// until they have failed once.
func (g guest) testFailedInstall(t *testing.T) {
	g.run(t, "dpkg --remove squid; mv /srv/packages /srv/away; echo '"+g.login+"' >/etc/squid/login")
	require.False(t, fleettest.Listening(g.proxy))
	g.run(t, `: >/root/retry.log
systemd-run --quiet --unit retry --property StandardOutput=append:/root/retry.log /var/lib/cloud/instance/scripts/runcmd
until grep -q 'trying again' /root/retry.log || ! systemctl is-active retry; do sleep 1; done
mv /srv/away /srv/packages`)
	log := g.run(t, "while systemctl --quiet is-active retry; do sleep 1; done; cat /root/retry.log")
	require.Contains(t, log, "trying again")
	assert.Equal(t, http.StatusOK, g.connect(t, kvmlab.TargetIP+":443", authorization(g.login)))
}

func (g guest) testLogin(t *testing.T) {
	serveHeaders(t, "80")
	for headers, want := range map[string]int{
		"":                           http.StatusProxyAuthRequired,
		authorization(g.login + "x"): http.StatusProxyAuthRequired,
		authorization(g.login):       http.StatusOK,
	} {
		assert.Equal(t, want, g.get(t, kvmlab.TargetIP, headers), headers)
		assert.Equal(t, want, g.connect(t, kvmlab.TargetIP+":443", headers), headers)
	}
}

func (g guest) testHeaders(t *testing.T) {
	serveHeaders(t, "80")
	const site = kvmlab.TargetIP
	for _, headers := range []string{
		"",
		"User-Agent: crawler\r\nAccept: */*\r\nAccept-Encoding: gzip\r\nConnection: keep-alive\r\n",
		"Cache-Control: no-store, max-stale=5\r\n",
		"Cache-Control: no-cache\r\nPragma: no-cache\r\n",
	} {
		_, direct := send(t, site+":80", nil, "GET /", site, headers)
		status, proxied := send(t, g.proxy, g.tls, "GET http://"+site+"/", site, headers+authorization(g.login))
		assert.Equal(t, http.StatusOK, status)
		assert.Equal(t, direct, proxied)
	}
}

func (g guest) testPorts(t *testing.T) {
	serveHeaders(t, "25")
	serveHeaders(t, "8080")
	const site = kvmlab.TargetIP
	login := authorization(g.login)
	g.run(t, ": </dev/tcp/"+site+"/25")
	assert.Equal(t, http.StatusForbidden, g.get(t, site+":25", login))
	assert.Equal(t, http.StatusForbidden, g.connect(t, site+":25", login))
	assert.Equal(t, http.StatusOK, g.get(t, site+":8080", login))
	assert.Equal(t, http.StatusOK, g.connect(t, site+":8080", login))
}

func (g guest) testDestinations(t *testing.T) {
	serveHeaders(t, "80")
	inLab := []string{"10.99.0.1", "100.64.0.1", "169.254.77.1", "172.31.0.1", "192.168.77.1"}
	for _, ip := range inLab {
		out, err := exec.CommandContext(t.Context(), "ip", "address", "replace", ip+"/32", "dev", "lo").CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	g.run(t, `ip address add fd00::1/128 dev lo
for port in 80 8443; do
  systemd-run --quiet --socket-property=ListenStream=$port --socket-property=BindIPv6Only=both sleep infinity
done`)
	g.addNames(t, kvmlab.TargetIP+" public.example public-first.example\n"+
		"10.99.0.1 private.example public-first.example private-first.example\n"+
		kvmlab.TargetIP+" private-first.example stray-v6.example\n"+
		"169.254.77.1 link-local.example\n127.0.0.1 loopback.example\n"+
		"fd00::1 private-v6.example stray-v6.example\n::ffff:10.99.0.1 mapped.example\n")
	denied := append([]string{
		"127.0.0.1", "127.1.2.3", "0.0.0.0", "::1", "::", "fd00::1", "::ffff:127.0.0.1", "::ffff:169.254.77.1",
		"localhost", "loopback.example", "private.example", "link-local.example", "mapped.example",
		"public-first.example", "private-first.example", "private-v6.example", "2130706433",
	}, inLab...)
	// A refusal shows nothing unless the guest itself can connect.
	g.run(t, "for host in "+strings.Join(denied, " ")+"; do : </dev/tcp/$host/80; done")

	login := authorization(g.login)
	assert.Equal(t, http.StatusOK, g.get(t, "public.example", login))
	assert.Equal(t, http.StatusOK, g.connect(t, "public.example:80", login))
	for _, host := range denied {
		address := net.JoinHostPort(host, "80")
		assert.Equal(t, http.StatusForbidden, g.get(t, address, login), "GET %s", address)
		assert.Equal(t, http.StatusForbidden, g.connect(t, address, login), "CONNECT %s", address)
	}
	g.checkStrayRecord(t)
}

// checkStrayRecord asks for a name that has a public IPv4 address and a private IPv6 one. Only the private address
// listens on port 8443. Nothing accepts the connections to it, so ss shows each of them in the listener's queue.
func (g guest) checkStrayRecord(t *testing.T) {
	t.Helper()
	const showQueues = "ss -Hltn '( sport = :80 or sport = :8443 )'"
	login := authorization(g.login)
	before := g.run(t, showQueues)

	assert.Equal(t, http.StatusOK, g.get(t, "stray-v6.example", login))
	assert.Equal(t, http.StatusOK, g.connect(t, "stray-v6.example:80", login))
	assert.GreaterOrEqual(t, g.get(t, "stray-v6.example:8443", login), http.StatusInternalServerError)
	assert.GreaterOrEqual(t, g.connect(t, "stray-v6.example:8443", login), http.StatusInternalServerError)
	assert.Equal(t, before, g.run(t, showQueues), "Squid connected to the private address")

	g.run(t, ": </dev/tcp/stray-v6.example/8443")
	assert.NotEqual(t, before, g.run(t, showQueues), "the queue does not show the guest's own connection")
}

// addNames adds lines to the host's /etc/hosts, which the guests' DNS server serves.
func (g guest) addNames(t *testing.T, lines string) {
	t.Helper()
	_, err := g.host.Run(t.Context(), strings.NewReader(lines), "sh", "-ec",
		"cat >>/etc/hosts; kill -HUP $(cat /run/libvirt/network/"+kvmlab.Network+".pid)")
	require.NoError(t, err)
	g.run(t, "until getent hosts "+strings.Fields(lines)[1]+"; do resolvectl flush-caches; done")
}

// testUnusualLogin repeats the first boot's commands with characters that are special to the shell
// or to Squid's password file.
func (g guest) testUnusualLogin(t *testing.T) {
	const login = `Crawler:sentinel: "$x" \n %41 #'`
	g.run(t, "cat >/etc/squid/login <<'END'\n"+login+"\nEND\n/var/lib/cloud/instance/scripts/runcmd")
	assert.Equal(t, http.StatusOK, g.connect(t, kvmlab.TargetIP+":443", authorization(login)))
	assert.Equal(t, http.StatusProxyAuthRequired, g.connect(t, kvmlab.TargetIP+":443", authorization(g.login)))
}

func (g guest) testMissingKey(t *testing.T) {
	g.run(t, `mv /etc/squid/tls.key /root
if systemctl restart squid; then exit 1; fi`)
	assert.False(t, fleettest.Listening(g.proxy))
	g.run(t, "systemctl stop squid; mv /root/tls.key /etc/squid")
}

// testUneditedLogin repeats the first boot's commands with the login file of the unedited sample,
// which saves a second boot.
func (g guest) testUneditedLogin(t *testing.T) {
	text, err := os.ReadFile(samplesDir + "cloud-init.yaml")
	require.NoError(t, err)
	var sample struct {
		Files []struct{ Path, Content string } `json:"write_files"`
	}
	require.NoError(t, yaml.Unmarshal(text, &sample))
	require.Equal(t, "/etc/squid/login", sample.Files[0].Path)
	out := g.run(t, fmt.Sprintf(`systemctl stop squid
rm /etc/squid/passwords
echo '%s' >/etc/squid/login
/var/lib/cloud/instance/scripts/runcmd || echo "exit status $?"
systemctl start squid`, strings.TrimSpace(sample.Files[0].Content)))
	require.Contains(t, out, "set the content of /etc/squid/login to user:password\nexit status 1")
	require.False(t, fleettest.Listening(g.proxy))
}
