//go:build !linux

package clientconn

import "time"

// ClosedAndSilent needs Linux. Elsewhere, such a tunnel counts until Limits.HalfCloseTimeout ends it.
func (*Conn) ClosedAndSilent(time.Duration) bool { return false }
