//go:build !linux

package runport

import (
	"errors"
	"net"
)

// ChecksUser is true where the system tells who owns the other end of a TCP connection.
const ChecksUser = false

func userOfPeer(net.Conn) (uid int, _ error) { return 0, errors.ErrUnsupported }
