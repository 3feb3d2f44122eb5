package gateway

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"

	"golang.org/x/sync/errgroup"
)

// StubCommand is the subcommand that runs StubMain.
const StubCommand = "serve-upstream"

const (
	stubPorts = 2
	// requestBytes is the size of a request in a tunnel. Its first four bytes give the size of the response.
	requestBytes = 512
	pageBytes    = 4 << 10
	chunkBytes   = 256 << 10 // largest read or write
)

var (
	chunk = make([]byte, chunkBytes)
	page  = fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", pageBytes, chunk[:pageBytes])
)

// StubMain serves an upstream proxy on each address. It plays the site itself and dials nothing.
func StubMain(ctx context.Context, addresses []string, _ io.Writer) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, address := range addresses {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = l.Close() })
		group.Go(func() error { return accept(l, serveUpstream) })
	}
	return group.Wait()
}

func accept(l net.Listener, serve func(net.Conn)) error {
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			serve(conn)
		}()
	}
}

func serveUpstream(conn net.Conn) {
	in := bufio.NewReaderSize(conn, 2*requestBytes)
	for tunnel := false; ; {
		line, err := in.ReadSlice('\n')
		switch {
		case err != nil:
			return
		case string(line) != "\r\n":
			tunnel = tunnel || bytes.HasPrefix(line, []byte("CONNECT "))
		case tunnel:
			serveTunnel(conn, in)
			return
		default:
			_, _ = conn.Write(page) // after an error, the next read fails too
		}
	}
}

func serveTunnel(out io.Writer, in io.Reader) {
	_, err := io.WriteString(out, "HTTP/1.1 200 Connection established\r\n\r\n")
	for request := make([]byte, requestBytes); err == nil; {
		_, err = io.ReadFull(in, request)
		for left := int(binary.BigEndian.Uint32(request)); left > 0 && err == nil; left -= chunkBytes {
			_, err = out.Write(chunk[:min(left, chunkBytes)])
		}
	}
}
