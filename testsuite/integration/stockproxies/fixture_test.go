//go:build tools

package stockproxies

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

const (
	timeout = 30 * time.Second
	// client and outsider are source addresses.
	client, outsider = "127.0.0.1", "127.0.0.66"
	// unusedIP is a loopback address on which nothing listens.
	unusedIP = "127.255.255.1"
)

func limits() probe.Limits {
	return probe.Limits{Dial: timeout, Answer: timeout, Handshake: timeout, Request: timeout, Total: timeout}
}

// proberFrom returns a prober with the given source address.
func proberFrom(address string) *probe.Prober {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address)}}
	return &probe.Prober{Limits: limits(), Dial: dialer.DialContext}
}

// redirectedProber returns a prober that dials direct in place of target. This simulates a
// target that only the proxy cannot reach.
func redirectedProber(target probe.Target, direct string) *probe.Prober {
	return &probe.Prober{Limits: limits(), Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == target.Address() {
			address = direct
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}}
}

// binary returns the path of an installed program, or fails the test.
func binary(t *testing.T, name string) string {
	t.Helper()
	for _, path := range []string{"/usr/sbin/" + name, "/usr/bin/" + name} {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	t.Fatalf("%[1]s is not installed; on Debian: apt-get install -y --no-install-recommends %[1]s", name)
	return ""
}

var addressCount atomic.Uint32

// address returns a new loopback address, outside the range of the local provider.
func address() string {
	n := addressCount.Add(1)
	return fmt.Sprintf("127.63.%d.%d", n/250, 1+n%250)
}

// target starts an echo server.
func target(t *testing.T, host string, port int) probe.Target {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	require.NoError(t, err, "a port below 1024 needs root, or net.ipv4.ip_unprivileged_port_start")
	server, err := echo.New(host, unusedIP, "target.example", "nowhere.example")
	require.NoError(t, err)
	fleettest.ServeEcho(t, server, l)
	return probe.Target{Host: host, Port: port, Roots: server.Roots()}
}

// listenAddress returns a unique address, so a test can never reach another test's proxy.
func listenAddress(t *testing.T) string {
	return net.JoinHostPort(address(), strconv.Itoa(fleettest.Port(t)))
}

// readableDir returns a directory that a proxy can read after dropping privileges.
func readableDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, path := range []string{filepath.Dir(dir), dir} {
		require.NoError(t, os.Chmod(path, 0o755))
	}
	return dir
}

func write(t *testing.T, path, text string) string {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

// start runs a proxy in the foreground until the test ends, and waits for its port.
func start(t *testing.T, listen, path string, args ...string) probe.Proxy {
	t.Helper()
	cmd := exec.Command(path, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that its helpers are killed too
	process := fleettest.Start(t, cmd)
	// Signal all of a test's proxies at once: squid takes two seconds to release its shared memory.
	context.AfterFunc(t.Context(), func() { _ = cmd.Process.Signal(syscall.SIGINT) })
	t.Cleanup(func() { _ = process.Wait() })
	process.WaitUntil(func() bool { return fleettest.Listening(listen) })
	return probe.Proxy{Address: listen}
}

func withAuth(t *testing.T, proxy probe.Proxy, text string) probe.Proxy {
	t.Helper()
	var err error
	proxy.Credentials, err = probe.ParseCredentials(text)
	require.NoError(t, err)
	return proxy
}

// requireVerdict checks v's reason and that it leaks no password, and returns its text.
func requireVerdict(t *testing.T, reason string, v probe.Verdict) string {
	t.Helper()
	require.Equal(t, reason, v.Reason, "%s (%s)", v.Text, v.Cause)
	require.NotContains(t, v.Text, "sentinel")
	return v.Text
}

// servfail starts a DNS server that fails every query.
func servfail(t *testing.T) string {
	t.Helper()
	host := address()
	conn, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", net.JoinHostPort(host, "53"))
	require.NoError(t, err, "port 53 needs root, or net.ipv4.ip_unprivileged_port_start")
	done := make(chan struct{})
	go func() {
		defer close(done)
		for message := make([]byte, 512); ; {
			n, peer, err := conn.ReadFrom(message)
			if err != nil {
				return
			}
			if n > 3 {
				message[2] |= 0x80                      // QR bit: response
				message[3] = message[3]&0xf0 | 0x80 | 2 // SERVFAIL
				_, _ = conn.WriteTo(message[:n], peer)
			}
		}
	}()
	t.Cleanup(func() { _ = conn.Close(); <-done })
	return host
}

func line(format string, args ...any) string { return fmt.Sprintf(format, args...) + "\n" }
