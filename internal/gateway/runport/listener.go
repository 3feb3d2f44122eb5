package runport

import (
	"errors"
	"fmt"
	"net"

	"github.com/egressfleet/egressfleet/internal/base/peer"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// OnlyFor returns l without the connections of other users than uid, and of local proxies. It tells those why they are
// refused, and counts them as rejections.
func (p *Port) OnlyFor(uid int, l net.Listener) net.Listener {
	check := func(conn net.Conn, client int, err error) error {
		mayHaveHungUp := errors.Is(err, peer.ErrHungUp) || errors.Is(err, peer.ErrUnseen)
		if mayHaveHungUp {
			p.Record(&Result{Request: runlink.Unread(conn)})
		}
		reason := refusal(uid, client, err)
		if reason != nil && !errors.Is(reason, peer.ErrHungUp) {
			p.CountRejection(reason.Error())
		}
		return reason
	}
	return peer.Only(l, check, func(conn net.Conn, reason error) { peer.RefuseHTTP(conn, reason.Error()) })
}

// refusal returns nil if the client's user is that of the run. client and err are the results of peer.User.
func refusal(uid, client int, err error) error {
	const fix = "run the crawler and egressfleet as one user"
	switch {
	case errors.Is(err, peer.ErrUnseen):
		return fmt.Errorf("the port of a run of user %d has a client that is another user's, or has hung up; %s", uid, fix)
	case err != nil:
		return fmt.Errorf("the port of a run serves only user %d, but %w", uid, err)
	case client != uid:
		return fmt.Errorf("user %d has connected to the port of a run of user %d; %s", client, uid, fix)
	default:
		return nil
	}
}
