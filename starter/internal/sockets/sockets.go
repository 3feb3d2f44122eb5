// Package sockets opens listening sockets for child processes to accept on.
package sockets

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/internal/config"
)

// Port is a socket to open.
type Port struct {
	config.Listen
	Name    string // such as "the gateway"
	Setting string // what chooses the number
}

// Set holds open sockets by their configured address.
type Set map[config.Listen]*os.File

// Open returns a socket for each port. Those that old has already are shared with it.
func Open(ctx context.Context, ports []Port, old Set) (Set, error) {
	set := Set{}
	for _, p := range ports {
		socket, err := old.socketFor(ctx, p.Listen)
		if err != nil {
			set.CloseExcept(old)
			return nil, p.explain(err)
		}
		set[p.Listen] = socket
	}
	return set, nil
}

func (p Port) explain(err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("port %d for %s is in use on %s: free it, or set %s to another port (%w)",
			p.Port, p.Name, p.Host, p.Setting, syscall.EADDRINUSE)
	}
	return fmt.Errorf("%s cannot listen on %s: %w", p.Name, p.Address(), err)
}

// socketFor returns the socket that s has for an address, or opens one.
//
// If only the host changes, as from 127.0.0.1 to 0.0.0.0, the two sockets overlap, and the old one must stay open until
// the new one is in use. Linux allows that only if both have SO_REUSEPORT. The option is set just for the moment of
// binding, or a second fleet could share the port by mistake.
func (s Set) socketFor(ctx context.Context, addr config.Listen) (*os.File, error) {
	if socket := s[addr]; socket != nil {
		return socket, nil
	}
	var options net.ListenConfig
	options.SetMultipathTCP(false) // it costs CPU for each connection
	for other, socket := range s {
		if other.Port != addr.Port {
			continue
		}
		if err := allowSharing(socket, true); err != nil {
			return nil, err
		}
		defer allowSharing(socket, false) //nolint:errcheck // it has just worked
		options.Control = func(_, _ string, raw syscall.RawConn) error { return setReusePort(raw, true) }
	}
	l, err := options.Listen(ctx, "tcp", addr.Address())
	if err != nil {
		return nil, err
	}
	defer l.Close()
	socket, err := duplicate(l.(*net.TCPListener)) //nolint:forcetypeassert // a TCP listener
	if err != nil {
		return nil, err
	}
	return socket, allowSharing(socket, false)
}

func allowSharing(socket *os.File, allowed bool) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	return setReusePort(raw, allowed)
}

func setReusePort(raw syscall.RawConn, on bool) error {
	value := 0
	if on {
		value = 1
	}
	var optionErr error
	err := raw.Control(func(fd uintptr) {
		optionErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, value)
	})
	return errors.Join(err, optionErr)
}

// duplicate avoids l.File. Starting a child with that file would make the socket blocking for every process that has
// it, and a child that was accepting at the time could not be interrupted any more.
func duplicate(l *net.TCPListener) (*os.File, error) {
	raw, err := l.SyscallConn()
	if err != nil {
		return nil, err
	}
	var copied int
	var copyErr error
	err = raw.Control(func(fd uintptr) { copied, copyErr = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	if err := errors.Join(err, copyErr); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(copied), l.Addr().String()), nil
}

// CloseExcept closes the sockets that keep does not share. keep may be nil.
func (s Set) CloseExcept(keep Set) {
	for addr, socket := range s {
		if keep[addr] != socket {
			_ = socket.Close()
		}
	}
}
