package runport

import (
	"errors"
	"fmt"
	"net"

	"github.com/egressfleet/egressfleet/internal/relay"
)

// errHungUp means that the other end of a connection has been closed, so that it has no owner any more.
var errHungUp = errors.New("the client has hung up")

// OnlyFor returns l without the connections of other users than uid, which it resets and counts as rejections. Where
// ChecksUser is false, it admits every user.
func (p *Port) OnlyFor(uid int, l net.Listener) net.Listener {
	if !ChecksUser {
		return l
	}
	return &userListener{Listener: l, uid: uid, port: p}
}

type userListener struct {
	net.Listener
	uid  int
	port *Port
}

func (l *userListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		uid, err := userOfPeer(conn)
		switch {
		case errors.Is(err, errHungUp):
		case err != nil:
			l.port.CountRejection("the gateway cannot tell which user has connected to the run's port: " + err.Error())
		case uid != l.uid:
			l.port.CountRejection(fmt.Sprintf(
				"user %d has connected to the port of a run of user %d; run the crawler and egressfleet as one user", uid, l.uid))
		default:
			return conn, nil
		}
		relay.Reset(conn)
	}
}
