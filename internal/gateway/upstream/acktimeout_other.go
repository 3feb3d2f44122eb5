//go:build !linux

package upstream

import (
	"net"
	"time"
)

func setAckTimeout(net.Conn, time.Duration) {}
