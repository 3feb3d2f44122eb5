package sockets

import (
	"context"
	"net"
	"net/netip"

	"github.com/egressfleet/egressfleet/starter/internal/env"
)

// FreePort returns a loopback port that is not in use at the moment.
func FreePort(ctx context.Context) (int, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(env.Loopback, "0"))
	if err != nil {
		return 0, err
	}
	port := netip.MustParseAddrPort(l.Addr().String()).Port()
	return int(port), l.Close()
}
