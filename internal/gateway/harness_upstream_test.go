package gateway

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// behaviour serves one connection to a test upstream, which also plays the site.
type behaviour func(u *testUpstream, c net.Conn)

type testUpstream struct {
	v1.Proxy
	addr      string
	listener  net.Listener
	behaviour atomic.Value
	open      atomic.Int32

	mu       sync.Mutex
	requests []*http.Request
}

// upstream starts a proxy with its own exit IP. With a nil behaviour it refuses connections.
func (l *lab) upstream(name string, b behaviour) *testUpstream {
	listener := l.listen()
	l.t.Cleanup(func() { _ = listener.Close() })
	l.exits++
	u := &testUpstream{addr: listener.Addr().String(), listener: listener, Proxy: v1.Proxy{
		Metadata: v1.Metadata{Namespace: "default", Name: name},
		Spec:     v1.ProxySpec{Provider: "local", Port: listener.Addr().(*net.TCPAddr).Port},
		Status:   v1.ProxyStatus{Phase: v1.PhaseRunning, IP: "127.0.0.1", EgressIP: fmt.Sprint("203.0.113.", 100+l.exits)},
	}}
	u.set(b)
	l.setReachable(u, b != nil)
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			u.open.Add(1)
			go func() {
				defer u.open.Add(-1)
				defer c.Close()
				if !l.decidesLate {
					u.behaviour.Load().(behaviour)(u, c)
					return
				}
				first := make([]byte, 1)
				_, err := c.Read(first)
				if current, _ := l.listeners.Load(u.addr); err == nil && current == listener {
					u.behaviour.Load().(behaviour)(u, &relay.PrefixedConn{Conn: c, Pending: first})
				}
			}()
		}
	}()
	return u
}

func (l *lab) upstreams(b behaviour, names ...string) (upstreams []*testUpstream) {
	for _, name := range names {
		upstreams = append(upstreams, l.upstream(name, b))
	}
	return upstreams
}

// setReachable makes u accept or refuse connections.
func (l *lab) setReachable(u *testUpstream, reachable bool) {
	if reachable {
		l.listeners.Store(u.addr, u.listener)
	} else {
		l.listeners.Store(u.addr, "refused")
	}
}

// logins returns n list entries that all lead to u.
func logins(u *testUpstream, n int) (lines []string) {
	for i := range n {
		lines = append(lines, fmt.Sprintf("http://user%d@%s", i, u.addr))
	}
	return lines
}

func (u *testUpstream) set(b behaviour) { u.behaviour.Store(b) }

func (u *testUpstream) received() []*http.Request {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.requests
}

// httpProxy records one request and passes it to handle. It answers pings itself.
func httpProxy(handle func(*testUpstream, net.Conn, *http.Request)) behaviour {
	return func(u *testUpstream, c net.Conn) {
		req, err := http.ReadRequest(bufio.NewReader(c))
		if err != nil || req.Method == http.MethodOptions {
			_, _ = io.WriteString(c, "HTTP/1.0 400 Bad Request\r\n\r\n")
			return
		}
		u.mu.Lock()
		u.requests = append(u.requests, req)
		u.mu.Unlock()
		handle(u, c, req)
	}
}

// serveSite sends the upstream's name on a line, and then echoes the tunnel or the request body.
func serveSite(u *testUpstream, c net.Conn, req *http.Request) {
	if req.Method == http.MethodConnect {
		_, _ = fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n%s\n", u.Metadata.Name)
		_, _ = io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c}) // splicing would hold descriptors
		return
	}
	if body, err := io.ReadAll(req.Body); err == nil {
		_, _ = fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n%s\n%s", u.Metadata.Name, body)
	}
}

var (
	working = httpProxy(serveSite)
	hangsUp = responds("")
	// hangs answers pings, but no request.
	hangs = httpProxy(func(u *testUpstream, c net.Conn, _ *http.Request) { silent(u, c) })
)

func silent(_ *testUpstream, c net.Conn) { _, _ = io.Copy(io.Discard, c) }

func responds(text string) behaviour {
	return httpProxy(func(_ *testUpstream, c net.Conn, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		_, _ = io.WriteString(c, text)
	})
}

func respondsStatus(code int) behaviour {
	return responds(fmt.Sprintf("HTTP/1.1 %d %s\r\nConnection: close\r\n\r\n", code, http.StatusText(code)))
}

func squidError(status int, code string) behaviour {
	return responds(fmt.Sprintf("HTTP/1.1 %d Error\r\nX-Squid-Error: %s 0\r\nConnection: close\r\n\r\n", status, code))
}

// failsFor serves every host but the given ones, whose requests go to failing.
func failsFor(failing behaviour, hosts ...string) behaviour {
	return func(u *testUpstream, c net.Conn) {
		reader := bufio.NewReader(c)
		line, _ := reader.ReadString('\n')
		next := working
		if slices.ContainsFunc(hosts, func(host string) bool { return strings.Contains(line, host) }) {
			next = failing
		}
		next(u, rewoundConn{c, io.MultiReader(strings.NewReader(line), reader)})
	}
}

type rewoundConn struct {
	net.Conn
	reader io.Reader
}

func (c rewoundConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

func requiresLogin(want login) behaviour {
	return httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
		if parseBasic(req.Header.Get("Proxy-Authorization")) != want {
			_, _ = io.WriteString(c, "HTTP/1.1 407 Proxy Authentication Required\r\n\r\n")
			return
		}
		serveSite(u, c, req)
	})
}

func socksProxy(want login) behaviour {
	return func(u *testUpstream, c net.Conn) {
		hostport, err := socks5.Accept(c, false, func(user, password string) bool { return login{user, password} == want })
		if err != nil {
			return
		}
		_ = socks5.WriteReply(c, socks5.Succeeded)
		switch hostport {
		case site + ":80":
			working(u, c)
		case site + ":443":
			_, _ = fmt.Fprintln(c, u.Metadata.Name)
		}
	}
}
