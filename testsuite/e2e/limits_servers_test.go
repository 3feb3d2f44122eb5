//go:build tools

package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// The sizes of nginx's files.
const (
	smallBody   = 1 << 10
	largeBody   = 64 << 20
	endlessBody = 1 << 40 // a sparse file
)

const nginxConfig = `
daemon off;
master_process off;
pid %[1]s/nginx.pid;
events {}
http {
	log_format visits '$msec $request_uri';
	access_log %[1]s/access.log visits;
	server {
		listen %[2]s;
		listen %[3]s ssl http2;
		ssl_certificate %[1]s/site.pem;
		ssl_certificate_key %[1]s/site.pem;
		root %[1]s/root;
		location ~ ^/(pages|private)/ { default_type text/plain; return 200 $remote_addr; }
	}
}
`

// nginxSite is a site on an address of its own, which it shares no limit with.
type nginxSite struct {
	t             *testing.T
	dir           string
	ip            string
	plain, secure string // URLs
}

func startNginx(t *testing.T, robots string) *nginxSite {
	t.Helper()
	s := &nginxSite{t: t, dir: t.TempDir(), ip: ownSiteAddress()}
	plain := net.JoinHostPort(s.ip, strconv.Itoa(fleettest.Port(t)))
	secure := net.JoinHostPort(s.ip, strconv.Itoa(fleettest.Port(t)))
	s.plain = "http://" + plain
	s.secure = "https://" + secure

	certificate := siteCA(t).Issue(t, s.ip)
	key, err := x509.MarshalPKCS8PrivateKey(certificate.PrivateKey)
	require.NoError(t, err)
	pair := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Certificate[0]})
	pair = append(pair, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)

	require.NoError(t, os.Mkdir(filepath.Join(s.dir, "root"), 0o700))
	s.write("site.pem", string(pair))
	s.write("root/robots.txt", robots)
	for name, size := range map[string]int64{"small": smallBody, "large": largeBody, "endless": endlessBody} {
		require.NoError(t, os.Truncate(s.write("root/"+name, ""), size))
	}
	config := s.write("nginx.conf", fmt.Sprintf(nginxConfig, s.dir, plain, secure))
	nginx := fleettest.Start(t, exec.Command("nginx", "-e", "stderr", "-c", config))
	nginx.WaitUntil(func() bool { return fleettest.Listening(plain) })
	return s
}

func (s *nginxSite) write(name, text string) (path string) {
	path = filepath.Join(s.dir, name)
	require.NoError(s.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// loggedRequest is a line of nginx's access log.
type loggedRequest struct {
	at   time.Time
	path string
}

// logged returns the requests whose path has a prefix, oldest first.
func (s *nginxSite) logged(prefix string) (requests []loggedRequest) {
	text, err := os.ReadFile(filepath.Join(s.dir, "access.log"))
	require.NoError(s.t, err)
	for line := range strings.Lines(string(text)) {
		var seconds, milliseconds int64
		var path string
		_, err := fmt.Sscanf(line, "%d.%d %s", &seconds, &milliseconds, &path)
		require.NoError(s.t, err, line)
		if strings.HasPrefix(path, prefix) {
			requests = append(requests, loggedRequest{time.UnixMilli(seconds*1000 + milliseconds), path})
		}
	}
	return requests
}

// The log has the bytes that Squid has received from its client and sent to it, with headers.
const squidConfig = `
http_port %[1]s
http_access allow all
logformat sizes %%>st %%<st
access_log stdio:%[2]s/access.log sizes
cache_log /dev/null
cache deny all
cache_mem 8 MB
dns_nameservers 127.0.0.1
pid_filename none
netdb_filename none
pinger_enable off
coredump_dir /
shutdown_lifetime 0 seconds
visible_hostname exit.example
`

type squidExit struct {
	t   *testing.T
	dir string
	url string
}

func startSquid(t *testing.T) *squidExit {
	t.Helper()
	// Squid gives up root, so it could not enter a test's own directory.
	dir, err := os.MkdirTemp("", "squid") //nolint:usetesting // see above
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	require.NoError(t, os.Chmod(dir, 0o777))
	port := fleettest.Port(t)
	address := fmt.Sprint("127.0.0.1:", port)
	config := filepath.Join(dir, "squid.conf")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, squidConfig, address, dir), 0o644))
	squid := fleettest.Start(t, exec.Command("squid", "-N", "-d", "1", "-n", fmt.Sprint("exit", port), "-f", config))
	squid.WaitUntil(func() bool { return fleettest.Listening(address) })
	return &squidExit{t: t, dir: dir, url: "http://" + address}
}

// carried returns the bytes of the requests and tunnels that have ended.
func (s *squidExit) carried() (received, sent int64) {
	text, err := os.ReadFile(filepath.Join(s.dir, "access.log"))
	require.NoError(s.t, err)
	for line := range strings.Lines(string(text)) {
		var in, out int64
		_, err := fmt.Sscan(line, &in, &out)
		require.NoError(s.t, err, line)
		received += in
		sent += out
	}
	return received, sent
}
