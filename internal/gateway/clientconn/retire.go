package clientconn

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/internal/relay"
)

// This file closes idle connections. A request that has arrived is still served, but one that is on its way is lost.

const (
	// MinIdleTime is how long a keep-alive connection must be unused before it is closed. One that was used more recently
	// is likely to have its next request on the way.
	MinIdleTime = 500 * time.Millisecond
	// farewellTime is how long a client has to act on a farewell.
	farewellTime = time.Second

	// roomWait is how long a new connection waits for an idle one to reach MinIdleTime.
	roomWait, roomPollInterval = MinIdleTime + 250*time.Millisecond, 25 * time.Millisecond
	// A full Listener closes one in retireShare of its connections at a time, to pay for the search.
	retireShare = 16
)

// SetFarewell gives c a way to tell its client to send no further request, as HTTP/2 has. send may block.
func (c *Conn) SetFarewell(send func()) {
	c.idle.mu.Lock()
	defer c.idle.mu.Unlock()
	c.idle.farewell = send
}

// Tunnel is a tunnel that the gateway cannot read. Whether it is idle is a guess.
type Tunnel struct {
	IdleSince func() time.Time // zero unless its latest response seems to be complete
	Retire    func()           // closes it after such a response
}

// SetTunnel lets a full Listener close the tunnel that c carries.
func (c *Conn) SetTunnel(t *Tunnel) { c.tunnel.Store(t) }

// Retire closes c soon, provided that it has been between requests for at least d, and for MinIdleTime. A request that
// has arrived is still served. It does not block.
//
// HTTP/1 has no farewell, so a request can cross the end of its connection, as it can at any site.
func (c *Conn) Retire(d time.Duration) (retired bool) {
	c.idle.mu.Lock()
	defer c.idle.mu.Unlock()
	isBetweenRequests := !c.idle.start.IsZero() && !c.idle.isUnused
	if !isBetweenRequests || time.Since(c.idle.start) < max(d, MinIdleTime) || c.idle.isRetired {
		return false
	}
	if farewell := c.idle.farewell; farewell != nil {
		c.idle.isRetired = true
		go farewell()
		time.AfterFunc(farewellTime, c.closeWhenIdle)
		return true
	}
	if c.hasUnreadBytes() { // on a busy machine, the server may not have had the time to read them
		return false
	}
	c.idle.isRetired = true
	_ = c.SetReadDeadline(time.Now()) // as in CloseIfIdle
	return true
}

// RetireSoon retires c after the request that is about to end, unless its client goes on using it.
func (c *Conn) RetireSoon() {
	time.AfterFunc(2*MinIdleTime, func() { c.Retire(0) })
}

// closeWhenIdle follows a farewell. A client that ignores it would otherwise keep a connection that no longer counts.
func (c *Conn) closeWhenIdle() {
	if isClosing := c.CloseIfIdle(0); !isClosing && !c.IsClosed() {
		time.AfterFunc(farewellTime, c.closeWhenIdle)
	}
}

func (c *Conn) hasUnreadBytes() (hasSome bool) {
	if raw := relay.RawConn(c.socket()); raw != nil {
		_ = raw.Control(func(fd uintptr) { hasSome = isReadable(int(fd)) })
	}
	return hasSome
}

func isReadable(socket int) bool {
	fds := []unix.PollFd{{Fd: int32(socket), Events: unix.POLLIN}} //nolint:gosec // a descriptor
	_, err := unix.Poll(fds, 0)
	return err == nil && fds[0].Revents&unix.POLLIN != 0
}

// RoomWanted reports whether c should close after its response, which unlike Retire cannot cross a request. That is so
// if a new connection is waiting for room, or c has given up its own.
//
// A connection with a farewell is left to Retire. It can carry several requests at once, and the server would refuse
// those that are on their way.
func (c *Conn) RoomWanted() bool {
	l := c.listener
	if l == nil {
		return false
	}
	isWanted := l.awaitingRoom.Load() > 0 || c.hasMadeRoom.Load()
	return isWanted && !c.hasFarewell()
}

func (c *Conn) hasFarewell() bool {
	c.idle.mu.Lock()
	defer c.idle.mu.Unlock()
	return c.idle.farewell != nil
}

// makeRoom returns once the Listener is below its limit, or has no idle connection that it could close in time.
func (l *Listener) makeRoom() {
	if !l.isFull() {
		return
	}
	l.awaitingRoom.Add(1)
	defer l.awaitingRoom.Add(-1)
	for start := time.Now(); l.isFull() && time.Since(start) < roomWait; {
		if hasIdle := l.retireOldest(); !hasIdle {
			return
		}
		if l.isFull() {
			<-time.After(roomPollInterval)
		}
	}
}

// retireOldest reports whether any connection is idle. Those that it retires stop counting at once.
//
// A relayed tunnel that seems idle may be a WebSocket or a stalled download, so those go only if nothing else can.
func (l *Listener) retireOldest() (hasIdle bool) {
	open := slices.DeleteFunc(l.open(), func(c *Conn) bool { return c.hasMadeRoom.Load() })
	idle := longestIdleFirst(open, (*Conn).IdleSince)
	if len(idle) == 0 {
		idle = longestIdleFirst(open, (*Conn).tunnelIdleSince)
	}
	wanted := max(l.opts.Limit()/retireShare, 1)
	for _, c := range idle {
		if wanted == 0 {
			break
		}
		if retired := c.retireForRoom(); retired {
			c.hasMadeRoom.Store(true)
			l.stopCounting(c)
			wanted--
		}
	}
	return len(idle) > 0
}

func longestIdleFirst(conns []*Conn, idleSince func(*Conn) time.Time) (idle []*Conn) {
	since := map[*Conn]time.Time{}
	for _, c := range conns {
		if start := idleSince(c); !start.IsZero() {
			since[c] = start
			idle = append(idle, c)
		}
	}
	slices.SortFunc(idle, func(a, b *Conn) int { return since[a].Compare(since[b]) })
	return idle
}

func (c *Conn) tunnelIdleSince() time.Time {
	if t := c.tunnel.Load(); t != nil {
		return t.IdleSince()
	}
	return time.Time{}
}

func (c *Conn) retireForRoom() (retired bool) {
	if t := c.tunnel.Load(); t != nil {
		t.Retire()
		return true
	}
	if c.isUnused() {
		return c.CloseIfIdle(0)
	}
	return c.Retire(0)
}
