package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/peer"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

// This file serves the port that clients use.
//
// The frontend's interceptors could check the user too, but they see neither streams nor connections. They would leave
// the streaming calls open, and look the user up for every call, which on macOS takes tens of milliseconds.

// acceptPause follows an error such as a lack of file descriptors.
const acceptPause = 100 * time.Millisecond

// relayClients connects the owner's clients to the frontend, until l is closed.
//
// It accepts a client at once, and holds it until started is closed. A client cannot tell whose port this is before it
// has been accepted, so it would otherwise look again and again, with growing pauses.
func relayClients(ctx context.Context, l net.Listener, frontend string, identity *identity, started <-chan struct{}) {
	l = peer.OnlyOwner(l, refuse)
	dialer := &tls.Dialer{Config: identity.config()}
	for {
		client, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			_ = sleep.For(ctx, acceptPause)
			continue
		}
		go func() {
			<-started
			relay(ctx, client, dialer, frontend)
		}()
	}
}

// relay copies bytes until either side ends. gRPC never closes only one direction.
func relay(ctx context.Context, client net.Conn, dialer *tls.Dialer, frontend string) {
	defer client.Close()
	server, err := dialer.DialContext(ctx, "tcp4", frontend)
	if err != nil {
		fmt.Fprintln(os.Stderr, "connecting a client to the frontend:", err)
		return
	}
	defer server.Close()

	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()
	_, _ = io.Copy(client, server)
}
