//go:build !linux

package gateway

import (
	"net"
	"time"
)

// closedAndSilent needs Linux. Elsewhere, such a tunnel counts until Limits.HalfCloseTimeout ends it.
func closedAndSilent(net.Conn, time.Duration) bool { return false }
