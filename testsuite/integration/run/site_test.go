//go:build tools

package run

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testexit"
)

// nginx allows each host what init's rules send, with room for a machine that is too busy to read requests on time.
const nginxConfig = `
daemon off;
master_process off;
pid %[1]s/nginx.pid;
events {}
http {
	log_format visits '$host $status $uri $server_protocol $remote_addr $connection';
	access_log %[1]s/access.log visits;
	limit_req_zone $host zone=hosts:1m rate=1r/s;
	limit_req_zone $host zone=files:1m rate=10r/s;
	default_type text/html;
	types { text/css css; text/javascript js; image/svg+xml svg; application/xml xml; }
	root %[1]s/root;
	%[2]s
}
`

// Static files, because limit_req does not apply to a response from "return".
const nginxServer = `
	server {
		listen %[2]s ssl http2;
		server_name %[3]s;
		ssl_certificate %[1]s/%[3]s.pem;
		ssl_certificate_key %[1]s/%[3]s.pem;
		limit_req zone=hosts burst=3 nodelay;
		location /files/ { limit_req zone=files burst=10 nodelay; }
		location = /favicon.ico { limit_req zone=files burst=10 nodelay; }
		set $visit $host$remote_addr;
		if ($visit ~ ^picky.*2$) { return 403; }
	}`

const squidConfig = `
tcp_outgoing_address %s
hosts_file $DIR/hosts
acl sites dstdomain .invalid
http_access deny !sites
`

const pages = 60

// sites is one nginx with several hosts. Only the exits can resolve those, so a client that goes direct fails.
type sites struct {
	t       *testing.T
	dir     string
	port    int
	rootPEM []byte
	exits   []string // proxy URLs
	squids  []*testexit.Squid
}

func certificatePEM(n certificates.Node) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: n.Raw})
}

// certificateOf returns a valid certificate, unless the host is named for a fault.
func certificateOf(t *testing.T, host string, root certificates.Node) certificates.Node {
	t.Helper()
	switch {
	case strings.HasPrefix(host, "self-signed"):
		return certificates.Node{}.Sign(t, certificates.Request{Name: host})
	case strings.HasPrefix(host, "misnamed"):
		return root.Sign(t, certificates.Request{Name: "other.invalid"})
	default:
		return root.Sign(t, certificates.Request{Name: host, Expired: strings.HasPrefix(host, "expired")})
	}
}

func startSites(t *testing.T, hosts ...string) *sites {
	t.Helper()
	dir := t.TempDir()
	root := certificates.Node{}.Sign(t, certificates.Request{Name: "Root"})
	s := &sites{t: t, dir: dir, port: fleettest.Port(t), rootPEM: certificatePEM(root)}
	address := fmt.Sprint("127.0.0.1:", s.port)

	s.write("root/robots.txt", "User-agent: ShopBot\nDisallow: /private/\n")
	s.write("root/private/orders", "orders\n")
	for i := range pages {
		s.write(fmt.Sprint("root/pages/", i), fmt.Sprintf("page %d\n", i))
	}
	var servers string
	for _, host := range hosts {
		leaf := certificateOf(t, host, root)
		key, err := x509.MarshalPKCS8PrivateKey(leaf.Key)
		require.NoError(t, err)
		keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
		s.write(host+".pem", string(certificatePEM(leaf))+string(keyPEM))
		servers += fmt.Sprintf(nginxServer, dir, address, host)
	}
	config := s.write("nginx.conf", fmt.Sprintf(nginxConfig, dir, servers))
	nginx := fleettest.Start(t, exec.Command("nginx", "-e", "stderr", "-c", config))
	nginx.WaitUntil(func() bool { return fleettest.Listening(address) })

	files := map[string]string{"hosts": "127.0.0.1 " + strings.Join(hosts, "\n127.0.0.1 ") + "\n"}
	for _, exitIP := range []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"} {
		squid := testexit.StartSquid(t, testexit.SquidOptions{Config: fmt.Sprintf(squidConfig, exitIP), Files: files})
		s.exits = append(s.exits, squid.URL)
		s.squids = append(s.squids, squid)
	}
	return s
}

func (s *sites) write(name, text string) (path string) {
	path = filepath.Join(s.dir, name)
	require.NoError(s.t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(s.t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

// urls returns n pages of a host, and one that its robots.txt disallows.
func (s *sites) urls(host string, n int) []string {
	origin := fmt.Sprintf("https://%s:%d", host, s.port)
	urls := []string{origin + "/private/orders"}
	for i := range n {
		urls = append(urls, fmt.Sprint(origin, "/pages/", i))
	}
	return urls
}

// visit is a line of nginx's log.
type visit struct {
	status                           int
	path, protocol, exit, connection string
}

func (s *sites) visits(host string) (visits []visit) {
	text, err := os.ReadFile(filepath.Join(s.dir, "access.log"))
	require.NoError(s.t, err)
	for line := range strings.Lines(string(text)) {
		if rest, isHost := strings.CutPrefix(line, host+" "); isHost {
			var v visit
			_, err := fmt.Sscan(rest, &v.status, &v.path, &v.protocol, &v.exit, &v.connection)
			require.NoError(s.t, err, line)
			visits = append(visits, v)
		}
	}
	return visits
}

// newFolder returns what "init --list --agent" writes for the sites' exits. It edits nothing.
func (s *sites) newFolder() *folder {
	f := newFolder(s.t)
	f.Setenv("EGRESSFLEET_GATEWAY_INTERCEPT_SITE_CA", f.Write("site-root.pem", string(s.rootPEM)))
	f.Run("egressfleet", "init", "--list", f.Write("list.txt", strings.Join(s.exits, "\n")), "--agent", "ShopBot")
	return f
}
