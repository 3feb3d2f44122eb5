package testexit

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// squidDefaults follow a suite's own lines. They keep Squid away from the machine's files and name servers. The log
// has the bytes that Squid has received from its client and sent to it, with headers.
const squidDefaults = `
http_access allow all
logformat sizes %>st %<st
access_log stdio:$DIR/access.log sizes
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

// SquidOptions describes a Squid. The zero value is an open proxy on a free port of 127.0.0.1.
type SquidOptions struct {
	Address string
	Secure  bool              // clients connect with TLS, and get a certificate from testsite.CA
	Config  string            // further lines of squid.conf, in which $DIR stands for Squid's directory
	Files   map[string]string // to write into that directory, by name
}

// Squid is a real Squid.
type Squid struct {
	*fleettest.Process // the latest run
	URL                string

	t   *testing.T
	dir string
}

// StartSquid runs Squid until the test ends.
func StartSquid(t *testing.T, o SquidOptions) *Squid {
	t.Helper()
	// Squid gives up root, so it could not enter a test's own directory, or a private TMPDIR.
	dir, err := os.MkdirTemp("/tmp", "squid") //nolint:usetesting // see above
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	require.NoError(t, os.Chmod(dir, 0o777)) //nolint:gosec // see above

	if o.Address == "" {
		o.Address = fmt.Sprint("127.0.0.1:", fleettest.Port(t))
	}
	s := &Squid{URL: "http://" + o.Address, t: t, dir: dir}
	port := "http_port " + o.Address
	if o.Secure {
		ip, _, _ := net.SplitHostPort(o.Address)
		s.write("exit.pem", testsite.IssuePEM(t, ip))
		s.URL = "https://" + o.Address
		port = "https_port " + o.Address + " tls-cert=$DIR/exit.pem"
	}
	for name, text := range o.Files {
		s.write(name, text)
	}
	s.write("squid.conf", strings.ReplaceAll(port+"\n"+o.Config+squidDefaults, "$DIR", dir))
	s.Start()
	return s
}

// Start runs a Squid that has stopped again, on the same port.
func (s *Squid) Start() {
	s.t.Helper()
	path, err := program.LookPath("squid")
	require.NoError(s.t, err)
	service := filepath.Base(s.dir) // names Squid's shared memory, so it must be unique
	config := filepath.Join(s.dir, "squid.conf")
	cmd := exec.Command(path, "-N", "-d", "1", "-n", service, "-f", config) //nolint:gosec // the test's own files
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}                   // so that its helpers are killed too
	s.Process = fleettest.Start(s.t, cmd)
	// A test connection would show in Squid's logs.
	s.WaitUntil(func() bool { return strings.Contains(s.Log.String(), " Socket connections at ") })
}

func (s *Squid) write(name, text string) {
	path := filepath.Join(s.dir, name)
	require.NoError(s.t, os.WriteFile(path, []byte(text), 0o644)) //nolint:gosec // Squid gives up root
}

// Read returns a file of Squid's directory.
func (s *Squid) Read(name string) string {
	s.t.Helper()
	text, err := fs.ReadFile(os.DirFS(s.dir), name)
	require.NoError(s.t, err)
	return string(text)
}

// Carried returns the bytes of the requests and tunnels that have ended.
func (s *Squid) Carried() (received, sent int64) {
	s.t.Helper()
	for line := range strings.Lines(s.Read("access.log")) {
		var in, out int64
		_, err := fmt.Sscan(line, &in, &out)
		require.NoError(s.t, err, line)
		received += in
		sent += out
	}
	return received, sent
}
