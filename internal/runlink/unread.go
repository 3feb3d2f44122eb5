package runlink

import (
	"math/rand/v2"
	"net"
	"time"
)

// unreadTimeout is only a safeguard. Whatever the client has sent has arrived long ago.
const unreadTimeout = time.Second

// Unread returns the loss of a connection that no worker has accepted in time, as during a long restart. It returns the
// zero Request if the client has sent nothing, as when a script checks that the port is open.
func Unread(conn net.Conn) Request {
	_ = conn.SetReadDeadline(time.Now().Add(unreadTimeout))
	n, _ := conn.Read(make([]byte, 1))
	_ = conn.SetReadDeadline(time.Time{})
	if n == 0 {
		return Request{}
	}
	return Request{ID: UniqueID(), IsUnique: true, Began: time.Now().UnixMicro(), Miss: MissedByCut}
}

// UniqueID returns the ID of a Request whose retry could not be recognised.
func UniqueID() uint64 { return rand.Uint64() } //nolint:gosec // it is no secret
