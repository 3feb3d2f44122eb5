package conn

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/digitalocean/go-libvirt"
	"golang.org/x/crypto/ssh"
)

// pingProgress is the number of bytes written per PingTimeout that shows an upload is
// progressing.
const pingProgress = 64 << 10

// link is one libvirt connection over SSH.
type link struct {
	config  Config
	tcp     *countingConn
	client  *ssh.Client
	stream  *bridgeConn
	libvirt *libvirt.Libvirt

	done  chan struct{} // closed when the link closes
	once  sync.Once
	cause error // valid once done is closed

	// Guarded by Host.mu.
	calls     int  // calls with a waiting caller
	abandoned int  // running calls whose caller has returned
	retired   bool // accepts no new calls and closes when calls reaches zero

	pingMu sync.Mutex
}

func newLink(config Config, tcp *countingConn, client *ssh.Client) *link {
	return &link{config: config, tcp: tcp, client: client, done: make(chan struct{})}
}

// close closes the TCP socket directly, so it cannot block on the peer. The first cause wins.
func (l *link) close(cause error) {
	l.once.Do(func() {
		l.cause = cause
		close(l.done)
		_ = l.tcp.Close()
	})
}

func (l *link) isClosed() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// watch starts goroutines that close the link when SSH disconnects or a keepalive fails.
func (l *link) watch() {
	go func() { l.close(fmt.Errorf("ssh ended: %w", cmp.Or(l.client.Wait(), io.EOF))) }()
	go func() {
		for {
			select {
			case <-l.done:
				return
			case <-time.After(l.config.KeepaliveInterval):
			}
			if !l.keepalive() {
				l.close(fmt.Errorf("sshd did not respond for %s", l.config.KeepaliveTimeout))
			}
		}
	}()
}

// keepalive sends an OpenSSH keepalive and reports whether the server is alive. A rejection
// counts as a response. Incoming traffic extends the wait, since the response may be queued
// behind it.
func (l *link) keepalive() bool {
	reply := make(chan error, 1)
	go func() {
		_, _, err := l.client.SendRequest("keepalive@openssh.com", true, nil)
		reply <- err
	}()
	for {
		before := l.tcp.read.Load()
		select {
		case err := <-reply:
			return err == nil
		case <-time.After(l.config.KeepaliveTimeout):
			if l.tcp.read.Load() == before {
				return false
			}
		}
	}
}

// ping sends a cheap RPC and closes the link if libvirt does not respond. Any incoming packet or
// upload progress extends the wait.
func (l *link) ping() {
	if !l.pingMu.TryLock() {
		return // a ping is already in flight
	}
	defer l.pingMu.Unlock()
	reply := make(chan struct{})
	go func() {
		defer close(reply)
		_, _ = l.libvirt.ConnectGetLibVersion() // an error is also a response
	}()
	for {
		packets, written := l.stream.packets.Load(), l.stream.written.Load()
		select {
		case <-reply:
			return
		case <-l.done:
			return
		case <-time.After(l.config.PingTimeout):
			if l.stream.packets.Load() == packets && l.stream.written.Load() < written+pingProgress {
				l.close(fmt.Errorf("libvirt did not respond for %s", l.config.PingTimeout))
				return
			}
		}
	}
}

// disconnect closes the link. If graceful, it first notifies libvirt, which otherwise logs an
// error.
func (l *link) disconnect(graceful bool) {
	if !graceful {
		l.close(net.ErrClosed)
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = l.libvirt.Disconnect()
	}()
	select {
	case <-done:
	case <-l.done:
	case <-time.After(l.config.CloseTimeout):
	}
	l.close(net.ErrClosed)
}
