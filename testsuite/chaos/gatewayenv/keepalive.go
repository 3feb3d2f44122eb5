package gatewayenv

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"
)

// keepAliveClient sends one request after another through a CONNECT tunnel. Like requests and httpx,
// it replaces a tunnel that it finds closed before a request, and never repeats a request.
type keepAliveClient struct {
	client
	target string

	conn    net.Conn // nil without a tunnel
	in      *bufio.Reader
	nextHop string
}

func (k *keepAliveClient) send(ctx context.Context, p plan) request {
	if k.conn != nil && !isIdle(k.conn) {
		k.close()
	}
	r := request{plan: p, start: time.Now(), reused: k.conn != nil, nextHop: k.nextHop}
	if r.err = k.exchange(ctx, &r); r.err != nil {
		k.close()
	}
	r.end = time.Now()
	return r
}

func (k *keepAliveClient) exchange(ctx context.Context, r *request) error {
	if !r.reused {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", k.gateway)
		if err != nil {
			return err
		}
		k.conn, k.in = conn, bufio.NewReader(conn)
	}
	_ = k.conn.SetDeadline(r.start.Add(requestTimeout))
	if !r.reused {
		message := fmt.Appendf(nil, "CONNECT %s %s\r\n", k.target, proxyHeader(k.login(r.plan), k.target))
		if _, err := r.roundTrip(k.conn, k.in, message); err != nil {
			return fmt.Errorf("opening the tunnel: %w", err)
		}
		k.nextHop = r.nextHop
	}
	body, err := r.roundTrip(k.conn, k.in, r.tunnelMessage(k.target))
	if err != nil {
		return err
	}
	return verify(body, r.body())
}

func (k *keepAliveClient) close() {
	if k.conn != nil {
		_ = k.conn.Close()
	}
	k.conn, k.nextHop = nil, ""
}

// isIdle reports, without waiting, whether conn is open and has nothing to read.
func isIdle(conn net.Conn) (idle bool) {
	socket, err := conn.(*net.TCPConn).SyscallConn() //nolint:forcetypeassert // dialled as TCP
	if err != nil {
		return false
	}
	_ = socket.Control(func(fd uintptr) {
		_, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK) // Go's sockets never block
		idle = errors.Is(err, syscall.EAGAIN)
	})
	return idle
}
