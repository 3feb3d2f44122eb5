package upstream

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

// spareKey is what a spare must have in common with the request that takes it.
type spareKey struct {
	shareKey
	scheme string
	// proxy is nil for a connection that ends at a list entry. It has sent no login yet, so it suits every entry of a
	// vendor's endpoint.
	proxy *Proxy
	// These are zero unless the spare is a tunnel to a site.
	login  basicauth.Login
	target target.Target
}

// openFunc opens a connection of one spareKey.
type openFunc func(context.Context) (net.Conn, error)

// spare is a connection that is opened before it is needed, and serves one request or tunnel.
type spare struct {
	key     spareKey
	via     *Proxy
	started time.Time
	cancel  context.CancelFunc

	opened chan struct{} // closed when the next three fields are set
	conn   net.Conn
	err    error
	took   time.Duration

	watched  chan struct{} // closed when run has returned
	hasEnded bool          // its peer has closed it, or has sent something unasked
}

// run opens s, and watches it until claim or close. It calls lost if s fails before that.
func (s *spare) run(ctx context.Context, open openFunc, lost func()) {
	defer close(s.watched)
	s.conn, s.err = open(ctx)
	s.took = time.Since(s.started)
	s.cancel()
	close(s.opened)
	if s.err == nil {
		// A proxy may say anything before it closes an idle connection, even 407. A request must not take that for its
		// answer.
		_, err := s.conn.Read(make([]byte, 1))
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		s.hasEnded = true
	}
	lost()
}

// wasTurnedAway reports whether the proxy did not want a spare that has just been lost. An idle timeout takes longer.
func (s *spare) wasTurnedAway() bool {
	if s.err != nil {
		return proxyerr.From(s.err).Fault != proxyerr.FaultTarget
	}
	endsAtProxy := s.key.target == target.Target{}
	return endsAtProxy && time.Since(s.started) < 2*s.took+minAckTimeout
}

// claim ends the watch of an open spare, and reports whether it is still usable.
func (s *spare) claim() (usable bool) {
	_ = s.conn.SetReadDeadline(time.Unix(1, 0))
	<-s.watched
	_ = s.conn.SetReadDeadline(time.Time{})
	return !s.hasEnded
}

func (s *spare) isReady() bool {
	select {
	case <-s.opened:
		return true
	default:
		return false
	}
}

func (s *spare) close() {
	s.cancel()
	<-s.opened
	if s.err == nil {
		_ = s.conn.Close()
	}
}
