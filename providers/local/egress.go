package local

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"syscall"
	"time"
)

// egress dials the proxy's targets.
type egress struct {
	dialer net.Dialer
	idle   time.Duration
}

// newEgress uses the instance's address as the source of connections to loopback targets. Other
// targets get the default source, because loopback addresses are not routable.
func newEgress(listenAddr net.Addr, idle time.Duration) *egress {
	var source [4]byte
	if tcp, ok := listenAddr.(*net.TCPAddr); ok {
		copy(source[:], tcp.IP.To4())
	}
	return &egress{idle: idle, dialer: net.Dialer{
		Timeout: dialTimeout,
		// Control runs after name resolution, once per address tried.
		Control: func(network, address string, c syscall.RawConn) error {
			if network != "tcp4" || !isLoopbackTarget(address) {
				return nil
			}
			return bindTo(c, source)
		},
	}}
}

func isLoopbackTarget(address string) bool {
	host, _, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return err == nil && ip != nil && ip.To4() != nil && ip.IsLoopback()
}

func bindTo(c syscall.RawConn, source [4]byte) error {
	var bindErr error
	err := c.Control(func(fd uintptr) {
		bindErr = os.NewSyscallError("bind", syscall.Bind(int(fd), &syscall.SockaddrInet4{Addr: source}))
	})
	return errors.Join(err, bindErr)
}

func (e *egress) dial(ctx context.Context, network, addr string) (*conn, error) {
	c, err := e.dialer.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c, idle: e.idle}, nil
}

func (e *egress) transport() *http.Transport {
	return &http.Transport{
		Proxy: nil, // never from the environment
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			target, err := e.dial(ctx, network, addr)
			if err != nil {
				return nil, err // a nil *conn would be a non-nil net.Conn
			}
			startIdleTimer(e.idle, func() {}, target)
			return target, nil
		},
		DisableCompression:     true, // forward bodies unchanged
		ResponseHeaderTimeout:  responseHeaderTimeout,
		ExpectContinueTimeout:  time.Second,
		MaxIdleConnsPerHost:    maxIdleConnsPerHost,
		IdleConnTimeout:        idleConnTimeout,
		MaxResponseHeaderBytes: maxHeaderBytes * 4,
	}
}
