package runner

import (
	"errors"
	"fmt"
	"hash/fnv"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

// These ports are above those that Linux gives to outgoing connections.
const (
	firstUsualPort = 61000
	usualPorts     = 1<<16 - firstUsualPort
)

// listenForCommand opens the command's proxy port. That is the same in each run of a folder, unless it is taken.
//
// Scrapy saves the proxy's address in its JOBDIR with each request that it is going to retry. On another port, the
// resumed crawl would lose those pages. The token and the user name also choose the port, so that saved requests do not
// reach a run with other limits.
func listenForCommand(stateDir string, hello runlink.Hello) (*net.TCPListener, error) {
	hash := fnv.New32a()
	_, _ = fmt.Fprintf(hash, "%q %q %q", stateDir, hello.Token, hello.User)
	usual := firstUsualPort + int(hash.Sum32()%usualPorts)

	loopback := net.IPv4(127, 0, 0, 1)
	if l, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: loopback, Port: usual}); err == nil {
		return l, nil
	}
	return net.ListenTCP("tcp4", &net.TCPAddr{IP: loopback})
}

// unaccepted returns the requests that are still waiting for a worker, because the command has ended while none ran.
func unaccepted(port *net.TCPListener) (lost []runlink.Request) {
	// A command that has lost its fleet is still running, and may go on connecting.
	const limit = 5 * time.Second
	_ = port.SetDeadline(time.Now().Add(limit))
	for hasWaitingConnection(port) {
		conn, err := port.Accept()
		if err != nil {
			break
		}
		if request := runlink.Unread(conn); request.Miss != "" {
			lost = append(lost, request)
		}
		_ = conn.Close()
	}
	return lost
}

func hasWaitingConnection(port *net.TCPListener) (isWaiting bool) {
	raw, err := port.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0) //nolint:gosec // it is a descriptor
		isWaiting = ready > 0 || errors.Is(err, unix.EINTR)
	})
	return isWaiting
}
