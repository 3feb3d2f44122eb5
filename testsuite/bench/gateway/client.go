package gateway

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"
)

const (
	// siteName is a name, so that the gateway does the same work as for a real site. It is never resolved.
	siteName = "www.site.test"
	anyExit  = "crawler" // a user name that selects every upstream
	// connTimeout turns a hanging proxy into an error.
	connTimeout = time.Minute
)

var errRefused = errors.New("CONNECT was refused")

func (b *testbed) site() string { return siteName + ":" + strconv.Itoa(b.upstreams[0]) }

func (b *testbed) loginHeader() string {
	return "Proxy-Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(anyExit+":"+b.token)) + "\r\n"
}

// connection leads through the subject to a site. It fails rather than reconnects.
type connection interface {
	// fetch requests size bytes and discards them. buffer is scratch space.
	fetch(size uint32, buffer []byte) error
	Close() error
}

// dialer opens a connection. buffer is scratch space.
type dialer func(ctx context.Context, b *testbed, buffer []byte) (connection, error)

// tunnel is a connection that carries the stub's own protocol.
type tunnel struct{ net.Conn }

func dialTunnel(ctx context.Context, b *testbed, buffer []byte) (connection, error) {
	conn, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", b.address)
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(connTimeout))
	_, err = fmt.Fprintf(conn, "CONNECT %[1]s HTTP/1.1\r\nHost: %[1]s\r\n%[2]s\r\n", b.site(), b.loginHeader())
	if err == nil {
		err = readEstablished(conn, buffer)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return tunnel{conn}, nil
}

func readEstablished(conn net.Conn, buffer []byte) error {
	got := 0
	for got < len(buffer) && !bytes.Contains(buffer[:got], []byte("\r\n\r\n")) {
		n, err := conn.Read(buffer[got:])
		if err != nil {
			return fmt.Errorf("reading the response to CONNECT: %w", err)
		}
		got += n
	}
	if !bytes.HasPrefix(buffer[:got], []byte("HTTP/1.1 200 ")) {
		return fmt.Errorf("%w: %.400q", errRefused, buffer[:got])
	}
	return nil
}

func (t tunnel) fetch(size uint32, buffer []byte) error {
	binary.BigEndian.PutUint32(buffer, size)
	if _, err := t.Write(buffer[:requestBytes]); err != nil {
		return err
	}
	got := 0
	for got < int(size) {
		n, err := t.Read(buffer)
		if err != nil {
			return fmt.Errorf("got %d of %d bytes: %w", got, size, err)
		}
		got += n
	}
	if got > int(size) {
		return fmt.Errorf("got %d bytes, want %d", got, size)
	}
	return nil
}
