package peer

import (
	"errors"
	"net"
	"time"
)

// A refused client gets this long to hear why, unless so many others are being told. Strangers thus cannot use up the
// file descriptors that the owner's connections need.
const (
	refusalTimeout = 5 * time.Second
	maxRefusals    = 16
)

// Refusal tells a client why it is refused. It runs in a goroutine of its own, and conn is closed afterwards.
type Refusal = func(conn net.Conn, reason error)

// OnlyOwner returns l without the connections that CheckOwner refuses. It does not wrap the others.
func OnlyOwner(l net.Listener, refuse Refusal) net.Listener {
	return Only(l, func(_ net.Conn, uid int, err error) error { return checkUser(uid, err) }, refuse)
}

// Only is like OnlyOwner, but check decides. It gets the results of User, and may be called concurrently.
func Only(l net.Listener, check func(conn net.Conn, uid int, err error) error, refuse Refusal) net.Listener {
	g := &guard{check: check, refuse: refuse, refusals: make(chan struct{}, maxRefusals)}
	if lookUpIsSlow {
		return checkAhead(l, g.admit)
	}
	return &checkingListener{Listener: l, admit: g.admit}
}

type guard struct {
	check    func(conn net.Conn, uid int, err error) error
	refuse   Refusal
	refusals chan struct{} // has an element for each call of refuse that is running
}

// admit reports whether conn is to be served. If not, it disposes of conn.
func (g *guard) admit(conn net.Conn) bool {
	server, client := Ends(conn)
	uid, err := User(client, server)
	reason := g.check(conn, uid, err)
	if reason == nil {
		return true
	}
	if errors.Is(reason, ErrHungUp) {
		_ = conn.Close()
		return false
	}

	select {
	case g.refusals <- struct{}{}:
		go g.tell(conn, reason)
	default:
		_ = conn.Close()
	}
	return false
}

func (g *guard) tell(conn net.Conn, reason error) {
	defer func() { <-g.refusals }()
	defer conn.Close()
	// A deadline would not do, because refuse may hand conn to a server that sets its own.
	timer := time.AfterFunc(refusalTimeout, func() { _ = conn.Close() })
	defer timer.Stop()
	g.refuse(conn, reason)
}

// checkingListener checks each connection as its caller accepts it, so it holds none back.
type checkingListener struct {
	net.Listener
	admit func(net.Conn) bool
}

func (l *checkingListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if l.admit(conn) {
			return conn, nil
		}
	}
}
