package gateway

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// squidConfig has the TLS options of `egressfleet init`. Squid finds the sites in its hosts file,
// so it sends no DNS query. Unlike the Squid of testexit, it writes no log, which would be measured too.
const squidConfig = `
https_port %[1]s tls-cert=%[2]s tls-key=%[3]s tls-options=NORMAL:-VERS-TLS1.0:-VERS-TLS1.1
hosts_file %[4]s
dns_nameservers 127.0.0.1
http_access allow all
access_log none
cache_log /dev/null
cache deny all
cache_mem 0 MB
pid_filename none
netdb_filename none
pinger_enable off
coredump_dir /
shutdown_lifetime 0 seconds
visible_hostname proxy
`

// farSide is what all subjects of a part with distant exits share: the sites, Squid, and in front
// of Squid one delaying relay for each exit. The embedded testbed's upstreams are those relays.
type farSide struct {
	testbed
	sitePort int
	posts    postCounter
	bytes    atomic.Int64   // to and from the exits, which is what a vendor bills
	trusted  *x509.CertPool // the exits' certificate and the sites' CA
}

func (f *farSide) siteCAFile() string { return filepath.Join(f.dir, "sites.crt") }

// start starts the servers. The caller must call close, even after an error.
func (f *farSide) start(ctx context.Context, exits int) (err error) {
	if f.dir, err = os.MkdirTemp("", "bench-gateway-"); err != nil {
		return err
	}
	if err := f.startSites(); err != nil {
		return err
	}
	squid, err := f.startSquid(ctx)
	if err != nil {
		return err
	}
	f.upstreams = make([]int, exits)
	for i := range f.upstreams {
		var l net.Listener
		if l, f.upstreams[i], err = listen(ctx); err != nil {
			return err
		}
		f.cleanups = append(f.cleanups, l.Close)
		go func() { _ = serveDelayed(ctx, l, squid, roundTrip, &f.bytes) }()
	}
	f.trusted = x509.NewCertPool()
	for _, file := range []string{f.certificateFile(), f.siteCAFile()} {
		certificatePEM, err := os.ReadFile(file) //nolint:gosec // a file of this testbed
		if err != nil {
			return err
		}
		f.trusted.AppendCertsFromPEM(certificatePEM)
	}
	return nil
}

func listen(ctx context.Context) (_ net.Listener, port int, err error) {
	if port, err = ports.Take(); err != nil {
		return nil, 0, err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", loopback(port))
	return l, port, err
}

func (f *farSide) startSites() error {
	config, err := sitesTLSConfig(f.siteCAFile())
	if err != nil {
		return err
	}
	routes := http.NewServeMux()
	routes.HandleFunc("GET /", servePage)
	routes.Handle("POST /", &f.posts)
	site, err := testsite.Serve(testsite.Options{
		Answer: func(w http.ResponseWriter, r *http.Request, _ testsite.Visit) { routes.ServeHTTP(w, r) },
		Logs:   testsite.LogNothing,
		TLS:    config,
	})
	if err != nil {
		return err
	}
	f.cleanups = append(f.cleanups, func() error {
		site.Close()
		return nil
	})
	f.sitePort = int(netip.MustParseAddrPort(site.Secure.Listener.Addr().String()).Port())
	return nil
}

func (f *farSide) startSquid(ctx context.Context) (address string, _ error) {
	path, err := program.LookPath("squid")
	if err != nil {
		return "", err
	}
	port, err := ports.Take()
	if err != nil {
		return "", err
	}
	address = loopback(port)
	files, err := writeExitCertificate(f.certificateFile())
	if err != nil {
		return "", err
	}
	hostsFile := filepath.Join(f.dir, "hosts")
	var hosts []byte
	for _, p := range allSites() {
		hosts = fmt.Appendln(hosts, "127.0.0.1", p.site)
	}
	if err := os.WriteFile(hostsFile, hosts, 0o600); err != nil {
		return "", err
	}
	configFile := filepath.Join(f.dir, "squid.conf")
	config := fmt.Appendf(nil, squidConfig, address, files.Certificate, files.Key, hostsFile)
	if err := os.WriteFile(configFile, config, 0o600); err != nil {
		return "", err
	}
	// If Squid starts as root, it reads some of these as another user.
	for _, name := range []string{f.dir, hostsFile, files.Certificate, files.Key} {
		if err := os.Chmod(name, 0o755); err != nil { //nolint:gosec // the key serves only this run
			return "", err
		}
	}
	// The service name identifies Squid's shared memory, so it must be unique.
	squid := program.New(f.dir, "squid", path, "-N", "-d", "1", "-n", fmt.Sprint("bench", port), "-f", configFile)
	return address, f.serve(ctx, squid, address)
}

// connect starts a subject whose upstreams are the relays. The caller must close the testbed, even
// after an error.
func (f *farSide) connect(ctx context.Context, b *testbed, s subject) (err error) {
	if b.dir, err = os.MkdirTemp("", "bench-gateway-"); err != nil {
		return err
	}
	b.upstreams = f.upstreams
	if err := os.Symlink(f.certificateFile(), b.certificateFile()); err != nil {
		return err
	}
	return s.start(ctx, b)
}

var errPostCount = errors.New("a POST did not reach the site exactly once")

// postCounter counts POST requests by their body, and answers like servePage.
type postCounter struct {
	mu     sync.Mutex
	byBody map[string]int
}

func (c *postCounter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a body that was cut fails checkOnce
	c.mu.Lock()
	if c.byBody == nil {
		c.byBody = map[string]int{}
	}
	c.byBody[string(body)]++
	c.mu.Unlock()
	servePage(w, r)
}

// checkOnce requires that each of bodies has arrived once.
func (c *postCounter) checkOnce(bodies []string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, body := range bodies {
		if count := c.byBody[body]; count != 1 {
			return fmt.Errorf("%w: %q arrived %d times", errPostCount, body, count)
		}
	}
	return nil
}
