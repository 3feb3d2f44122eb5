//go:build tools && linux

package namespaces

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// These are documentation addresses (RFC 5737). No namespace has a route to the outside.
const (
	clientIP   = "192.0.2.2"
	outsiderIP = "198.51.100.2"
	targetIP   = "203.0.113.2"
	// proxyIP is the proxies' listen and egress address.
	proxyIP = "203.0.113.1"
)

// namespace is the name of a network namespace.
type namespace string

// network is four namespaces. The proxies' namespace routes between the other three.
type network struct {
	t                                 *testing.T
	proxies, client, outsider, target namespace
}

func newNetwork(t *testing.T) *network {
	t.Helper()
	require.Zero(t, os.Getuid(), "network namespaces need root")
	id := cmp.Or(os.Getenv("NETNS_PREFIX"), "egf") + "-" + strings.ToLower(rand.Text()[:6])
	nw := &network{
		t: t, proxies: namespace(id + "-proxies"), client: namespace(id + "-client"),
		outsider: namespace(id + "-outsider"), target: namespace(id + "-target"),
	}
	for _, n := range []namespace{nw.proxies, nw.client, nw.outsider, nw.target} {
		ip(t, "netns", "add", string(n))
		t.Cleanup(func() { ip(t, "netns", "delete", string(n)) })
		ip(t, "-n", string(n), "link", "set", "lo", "up")
	}
	nw.link(nw.client, "192.0.2.1", clientIP)
	nw.link(nw.outsider, "198.51.100.1", outsiderIP)
	nw.link(nw.target, proxyIP, targetIP)
	require.NoError(t, nw.proxies.inside(func() error { // /proc/sys/net follows the thread's namespace
		return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o600)
	}))
	return nw
}

// link connects a namespace to the proxies' namespace and routes through it.
func (nw *network) link(to namespace, routerIP, peerIP string) {
	nw.t.Helper()
	name := strings.TrimPrefix(string(to[strings.LastIndex(string(to), "-"):]), "-")
	ip(nw.t, "link", "add", name, "netns", string(nw.proxies), "type", "veth", "peer", "name", "up0", "netns", string(to))
	ip(nw.t, "-n", string(nw.proxies), "address", "add", routerIP+"/24", "dev", name)
	ip(nw.t, "-n", string(nw.proxies), "link", "set", name, "up")
	ip(nw.t, "-n", string(to), "address", "add", peerIP+"/24", "dev", "up0")
	ip(nw.t, "-n", string(to), "link", "set", "up0", "up")
	ip(nw.t, "-n", string(to), "route", "add", "default", "via", routerIP)
}

func ip(t *testing.T, args ...string) {
	t.Helper()
	out, err := exec.Command("ip", args...).CombinedOutput()
	require.NoError(t, err, "ip %s: %s", strings.Join(args, " "), out)
}

// inside runs f on a thread in the namespace, where any sockets it opens remain. The thread is
// never unlocked, so it exits with the goroutine.
func (n namespace) inside(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		done <- func() error {
			file, err := os.Open("/run/netns/" + string(n))
			if err != nil {
				return err
			}
			defer func() { _ = file.Close() }()
			if err := unix.Setns(int(file.Fd()), unix.CLONE_NEWNET); err != nil {
				return fmt.Errorf("entering %s: %w", n, err)
			}
			return f()
		}()
	}()
	return <-done
}

// dial connects from within the namespace.
func (n namespace) dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = n.inside(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// prober returns a prober that dials from the namespace.
func (n namespace) prober() *probe.Prober {
	const limit = fleettest.Timeout
	limits := probe.Limits{Dial: limit, Answer: limit, Handshake: limit, Request: limit, Total: limit}
	return &probe.Prober{Dial: n.dial, Limits: limits}
}

// serveTarget serves the echo target on port 443, the only CONNECT port that stock squid allows.
func (nw *network) serveTarget() probe.Target {
	nw.t.Helper()
	server, err := echo.New(targetIP)
	require.NoError(nw.t, err)
	var l net.Listener
	require.NoError(nw.t, nw.target.inside(func() (err error) {
		l, err = new(net.ListenConfig).Listen(nw.t.Context(), "tcp", targetIP+":443")
		return err
	}))
	fleettest.ServeEcho(nw.t, server, l)
	return probe.Target{Host: targetIP, Port: 443, Roots: server.Roots()}
}
