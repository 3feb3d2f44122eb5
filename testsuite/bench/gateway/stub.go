package gateway

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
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

	established = "HTTP/1.1 200 Connection established\r\n\r\n"
)

// encryption is what the stub does about TLS.
type encryption string

const (
	unencrypted    encryption = ""
	resumed        encryption = "resumed"
	fullHandshakes encryption = "full"
	httpsSites     encryption = "sites" // none to the upstream, and HTTPS inside its tunnels
)

// toUpstream reports whether the hop to the upstream has TLS.
func (e encryption) toUpstream() bool { return e == resumed || e == fullHandshakes }

var chunk = make([]byte, chunkBytes)

// StubMain serves an upstream proxy on each address. It plays the site itself and dials nothing.
// The first two arguments are its encryption, and the file that it writes its certificate to.
func StubMain(ctx context.Context, args []string, _ io.Writer) error {
	mode, certificateFile, addresses := encryption(args[0]), args[1], args[2:]
	if mode == httpsSites {
		return serveSites(ctx, certificateFile, addresses)
	}
	var counter handshakeCounter
	config, err := stubTLSConfig(mode, certificateFile, &counter)
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, address := range addresses {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
		if err != nil {
			return err
		}
		if mode.toUpstream() {
			l = tls.NewListener(l, config)
		}
		context.AfterFunc(ctx, func() { _ = l.Close() })
		group.Go(func() error { return accept(l, serveUpstream) })
	}
	err = group.Wait()
	return errors.Join(err, counter.write(handshakesFile(certificateFile)))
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
	for {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return
		}
		if string(line) == "\r\n" { // the end of the CONNECT request
			serveTunnel(conn, in)
			return
		}
	}
}

func serveTunnel(out io.Writer, in io.Reader) {
	_, err := io.WriteString(out, established)
	for request := make([]byte, requestBytes); err == nil; {
		_, err = io.ReadFull(in, request)
		for left := int(binary.BigEndian.Uint32(request)); left > 0 && err == nil; left -= chunkBytes {
			_, err = out.Write(chunk[:min(left, chunkBytes)])
		}
	}
}
