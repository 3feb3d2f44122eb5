package upstream

import (
	"errors"
	"io"
	"net"

	"github.com/egressfleet/egressfleet/internal/relay"
)

// explain returns ErrLost in place of the error of a read or a write on a lost connection.
func (c *meteredConn) explain(err error) error {
	if c.liveness.Explains(err) {
		return ErrLost
	}
	return err
}

// explainedBody is the body of a response. It fails with ErrLost if its connection is lost, whichever layer notices.
type explainedBody struct {
	io.ReadCloser
	socket net.Conn
}

func (b *explainedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	hasFailed := err != nil && !errors.Is(err, io.EOF)
	if hasFailed && relay.IsLost(b.socket) {
		return n, ErrLost
	}
	return n, err
}
