//go:build tools && linux

package namespaces

import (
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
)

// ownServersGuide names proxyIP as the server and clientIP as the gateway's machine, so its
// commands run with those addresses unchanged.
const ownServersGuide = "docs/guides/own-servers.md"

// intranetIP is a private address to which the server has a route.
const intranetIP = "10.0.0.2"

// serverPrelude turns new mount and PID namespaces into a freshly installed server, whose changes
// to its files are lost when it stops. Its systemctl starts the daemons in place of systemd.
const serverPrelude = `
for dir in /run /home /var/log /var/mail /var/spool/squid /dev/shm; do mount -t tmpfs -o mode=755 tmpfs $dir; done
chmod 1777 /dev/shm
mkdir /run/upper /run/work /run/sshd
mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work overlay /etc
install -d -o proxy /var/log/squid
rm -f /etc/hosts /etc/resolv.conf /etc/ssh/ssh_host_*
printf '%s\n' '127.0.0.1 localhost' '` + targetIP + ` example.com' '` + intranetIP + ` intranet.example' > /etc/hosts
echo 'nameserver 127.0.0.1' > /etc/resolv.conf
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
systemctl() {
	case $2 in
	squid) squid --foreground -d 1 & ;;
	ssh) /usr/sbin/sshd -D -e & ;;
	esac
}
`

// clientPrelude keeps the proxy variables and SSH files of whoever runs the test out of the commands.
const clientPrelude = `
unset http_proxy https_proxy all_proxy no_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY NO_PROXY
PATH=$PWD/bin:$PATH
ssh() {
	command ssh -F none -o IdentityAgent=none -o IdentitiesOnly=yes \
		-o UserKnownHostsFile=known_hosts -o StrictHostKeyChecking=accept-new "$@"
}
`

// ownServer is a server, the gateway's machine, a public example.com and private sites.
type ownServer struct {
	*network
	env *fleettest.Env
}

func newOwnServer(t *testing.T) *ownServer {
	t.Helper()
	s := &ownServer{network: newNetwork(t), env: fleettest.New(t)}
	ip(t, "-n", string(s.target), "address", "add", intranetIP+"/32", "dev", "up0")
	ip(t, "-n", string(s.proxies), "route", "add", intranetIP, "via", targetIP)

	public := s.newSite(s.target, targetIP+":443")
	public.StartTLS() // its certificate names example.com
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: public.Certificate().Raw})
	s.env.Setenv("CURL_CA_BUNDLE", s.env.Write("site.crt", string(certificate)))
	s.env.Setenv("SSL_CERT_FILE", s.env.Path("site.crt")) // for the gateway, which fetches robots.txt
	s.newSite(s.target, ":80").Start()
	s.newSite(s.proxies, ":80").Start()
	return s
}

// newSite returns an unstarted site that greets each client with the client's address.
func (s *ownServer) newSite(n namespace, address string) *httptest.Server {
	s.t.Helper()
	site := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		_, _ = fmt.Fprintf(w, "hello %s", host)
	}))
	require.NoError(s.t, site.Listener.Close())
	require.NoError(s.t, n.inside(func() (err error) {
		site.Listener, err = new(net.ListenConfig).Listen(s.t.Context(), "tcp", address)
		return err
	}))
	s.t.Cleanup(site.Close)
	return site
}

// command returns a command that runs in a namespace, in the test's directory.
func (s *ownServer) command(n namespace, args ...string) *exec.Cmd {
	s.t.Helper()
	template := s.env.Command("egressfleet-worker")
	cmd := exec.Command("ip", append([]string{"netns", "exec", string(n)}, args...)...)
	cmd.Dir = template.Dir
	cmd.Env = template.Env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that its children are killed too
	return cmd
}

func (s *ownServer) shell(n namespace, script string) *exec.Cmd {
	s.t.Helper()
	return s.command(n, "bash", "-euo", "pipefail", "-c", clientPrelude+script)
}

// run runs a script that must succeed, and returns its output.
func (s *ownServer) run(n namespace, script string) string {
	s.t.Helper()
	out, err := s.shell(n, script).CombinedOutput()
	require.NoError(s.t, err, "%s\n%s", script, out)
	return string(out)
}

// block returns the guide's only shell block that contains substr.
func (s *ownServer) block(substr string) string {
	s.t.Helper()
	return fleettest.ShellBlock(s.t, ownServersGuide, substr)
}

// runAsShown runs a block on the gateway's machine, and compares its output with the next block.
func (s *ownServer) runAsShown(substr string) {
	s.t.Helper()
	script := s.block(substr)
	blocks := manual.Blocks(fleettest.ReadRepoFile(s.t, ownServersGuide))
	i := slices.IndexFunc(blocks, func(b manual.Block) bool { return b.Code == script })
	require.Equal(s.t, blocks[i+1].Code, s.run(s.client, script))
}

// start runs a command until the test ends, and waits until the gateway's machine reaches address.
func (s *ownServer) start(cmd *exec.Cmd, address string) *fleettest.Process {
	s.t.Helper()
	process := fleettest.Start(s.t, cmd)
	process.WaitUntil(func() bool {
		conn, err := s.client.dial(s.t.Context(), "tcp", address)
		if err != nil {
			return false
		}
		_ = conn.Close()
		return true
	})
	return process
}

// setUpServer runs a script on the server, and waits until it has ended and the port is open.
func (s *ownServer) setUpServer(script, port string) {
	s.t.Helper()
	const done = "the server is set up"
	// The guide denies the documentation ranges, but here the lower half of this one stands for the internet.
	script = strings.ReplaceAll(script, "203.0.113.0/24", "203.0.113.128/25")
	cmd := s.command(s.proxies, "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		"bash", "-euo", "pipefail", "-c", serverPrelude+script+"echo "+done+"; wait")
	server := s.start(cmd, net.JoinHostPort(proxyIP, port))
	server.WaitUntil(func() bool { return strings.Contains(server.Log.String(), done) })
}

// requireExitServesOnlyPublicSites starts the gateway, and uses the exit through it and directly.
func (s *ownServer) requireExitServesOnlyPublicSites(proxyURL string) {
	s.t.Helper()
	s.start(s.shell(s.client, s.block("--role gateway")), "127.0.0.1:8888")
	require.Contains(s.t, s.run(s.client, s.block("grep Proxy-Status")), `next-hop="static-`)
	for _, url := range []string{"http://example.com/", "https://example.com/"} {
		require.Equal(s.t, "hello "+proxyIP, s.run(s.client, "curl -sS -x http://127.0.0.1:8888 "+url))
	}

	// The gateway refuses private addresses by itself, so these go straight to the exit.
	for _, host := range []string{"127.0.0.1", "0.0.0.0", "[::1]", "localhost", proxyIP, intranetIP} {
		url := "'http://" + host + "/'"
		require.Contains(s.t, s.run(s.proxies, "curl -sS "+url), "hello", "the server itself reaches %s", host)
		for _, flags := range []string{"-s", "-s --proxytunnel"} {
			out := s.run(s.client, "curl "+flags+" -x "+proxyURL+" "+url+" || true")
			require.NotContains(s.t, out, "hello", "curl %s %s", flags, url)
		}
	}
	out := s.run(s.client, "curl -s -x http://127.0.0.1:8888 http://intranet.example/")
	require.NotContains(s.t, out, "hello", "a name with a private address")
}

func TestOwnServers_SquidServesOnlyTheGatewayAndPublicSites(t *testing.T) {
	t.Parallel()
	s := newOwnServer(t)
	s.setUpServer(s.block("/etc/squid/squid.conf")+`printf %s "$PASSWORD" > password`+"\n", "3128")
	s.env.Setenv("PASSWORD", s.env.Read("password"))
	s.runAsShown("without the password")

	const proxyURL = "http://gateway:$PASSWORD@" + proxyIP + ":3128"
	s.requireExitServesOnlyPublicSites(proxyURL)

	status := s.run(s.outsider, "curl -s -o /dev/null -w '%{http_code}' -x "+proxyURL+" http://example.com/")
	require.Equal(t, "403", status, "another machine with the password")
}

func TestOwnServers_SSHServesOnlyTheGatewayAndPublicSites(t *testing.T) {
	t.Parallel()
	s := newOwnServer(t)
	s.env.Setenv("KEY", strings.TrimSpace(s.run(s.client, s.block("ssh-keygen"))))
	s.setUpServer(s.block("useradd"), "22")
	s.start(s.shell(s.client, s.block("ssh -N -D")), "127.0.0.1:1080")
	s.runAsShown("curl exited with")

	s.requireExitServesOnlyPublicSites("socks5h://127.0.0.1:1080")

	_, err := s.outsider.dial(t.Context(), "tcp", clientIP+":1080")
	require.ErrorIs(t, err, syscall.ECONNREFUSED, "another machine")
	const login = "ssh -i exit-key egress@" + proxyIP
	require.Contains(t, s.run(s.client, login+" true || true"), "open failed", "a command")
	out := s.run(s.client, login+" -o ExitOnForwardFailure=yes -N -R 8000:127.0.0.1:8888 || true")
	require.Contains(t, out, "remote port forwarding failed", "a port on the server")
}
