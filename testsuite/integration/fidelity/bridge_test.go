package fidelity

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	stream       = 1 // a connection's first
	maxFrameSize = 16 << 10
)

// bridge lets a script speak HTTP/2. It translates one exchange between the script's HTTP/1.1 text and frames,
// field by field. net/http would add and check fields, and so hide what the gateway does. The scripts' bodies
// fit the initial flow-control window.
type bridge struct {
	client bool // the script plays the client
	conn   *tls.Conn
	script *net.TCPConn
	text   *bufio.Reader // of script
	isHEAD atomic.Bool

	mu     sync.Mutex // for writing frames
	framer *http2.Framer

	inBody, inChunks bool // of the message that the script is receiving
}

// startBridge returns the script's socket.
func startBridge(t *testing.T, conn *tls.Conn, client bool) *net.TCPConn {
	t.Helper()
	l := listen(t)
	theirs, err := net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	require.NoError(t, err)
	ours, err := l.AcceptTCP()
	require.NoError(t, err)
	t.Cleanup(func() { _ = ours.Close() })
	if client {
		_, err = io.WriteString(conn, http2.ClientPreface)
	} else {
		_, err = io.ReadFull(conn, make([]byte, len(http2.ClientPreface)))
	}
	require.NoError(t, err)
	b := &bridge{client: client, conn: conn, script: ours, text: bufio.NewReader(ours)}
	b.framer = http2.NewFramer(conn, conn)
	b.framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	require.NoError(t, b.framer.WriteSettings())
	go b.send()
	go b.receive()
	return theirs
}

func (b *bridge) write(frame func() error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return frame()
}

// send passes on the script's message. A site that closes early ends the connection, and any other cut resets
// the stream.
func (b *bridge) send() {
	err := b.sendMessage()
	if b.client && err == nil {
		_, err = b.text.ReadByte()
	}
	switch {
	case err == nil:
	case !b.client && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)):
		_ = b.conn.CloseWrite()
	default:
		_ = b.write(func() error { return b.framer.WriteRSTStream(stream, http2.ErrCodeCancel) })
	}
}

func (b *bridge) sendMessage() error {
	line, err := b.text.ReadString('\n')
	if err != nil {
		return err
	}
	fields, err := b.readFields()
	if err != nil {
		return err
	}
	start := strings.Fields(line)
	inChunks, length := take(&fields, "transfer-encoding") != "", value(fields, "content-length")
	take(&fields, "connection")
	head, empty := []hpack.HeaderField{{Name: ":status", Value: start[1]}}, b.hasNoBody(start[1])
	if b.client {
		b.isHEAD.Store(start[0] == "HEAD")
		head, empty = []hpack.HeaderField{
			{Name: ":method", Value: start[0]},
			{Name: ":scheme", Value: "https"},
			{Name: ":authority", Value: take(&fields, "host")},
			{Name: ":path", Value: start[1]},
		}, !inChunks && length == ""
	}
	interim := isInterim(start[1])
	ends := !interim && (empty || length == "0")
	switch err := b.writeFields(append(head, fields...), ends); {
	case err != nil || ends:
		return err
	case interim:
		return b.sendMessage()
	}
	return b.sendBody(inChunks, length)
}

func (b *bridge) sendBody(inChunks bool, length string) (err error) {
	var trailers []hpack.HeaderField
	switch n, invalid := strconv.ParseInt(length, 10, 64); {
	case inChunks:
		if _, err = io.Copy(b, httputil.NewChunkedReader(b.text)); err == nil {
			trailers, err = b.readFields()
		}
	case invalid == nil:
		_, err = io.CopyN(b, b.text, n)
	default:
		_, err = io.Copy(b, b.text)
	}
	switch {
	case err != nil:
		return err
	case trailers != nil:
		return b.writeFields(trailers, true)
	}
	return b.write(func() error { return b.framer.WriteData(stream, true, nil) })
}

// Write sends a piece of the body.
func (b *bridge) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	return len(p), b.write(func() error { return b.framer.WriteData(stream, false, p) })
}

func (b *bridge) readFields() (fields []hpack.HeaderField, _ error) {
	for {
		line, err := b.text.ReadString('\n')
		if err != nil || line == "\r\n" {
			return fields, err
		}
		name, value, _ := strings.Cut(line, ":")
		fields = append(fields, hpack.HeaderField{Name: strings.ToLower(name), Value: strings.TrimSpace(value)})
	}
}

func (b *bridge) writeFields(fields []hpack.HeaderField, ends bool) error {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, field := range fields {
		_ = encoder.WriteField(field) // a Buffer does not fail
	}
	return b.write(func() error {
		piece := block.Next(maxFrameSize)
		err := b.framer.WriteHeaders(http2.HeadersFrameParam{
			StreamID: stream, BlockFragment: piece, EndStream: ends, EndHeaders: block.Len() == 0,
		})
		for err == nil && block.Len() > 0 {
			piece = block.Next(maxFrameSize)
			err = b.framer.WriteContinuation(stream, block.Len() == 0, piece)
		}
		return err
	})
}

// receive gives the script the gateway's message. A reset stream, or the end of a response, closes its socket.
func (b *bridge) receive() {
	defer func() { _ = b.script.CloseWrite() }()
	for {
		frame, err := b.framer.ReadFrame()
		if err != nil {
			return
		}
		ended := false
		switch f := frame.(type) {
		case *http2.RSTStreamFrame:
			return
		case *http2.SettingsFrame:
			if !f.IsAck() {
				_ = b.write(b.framer.WriteSettingsAck)
			}
		case *http2.MetaHeadersFrame:
			b.receiveFields(f)
			ended = f.StreamEnded()
		case *http2.DataFrame:
			b.receiveData(f)
			ended = f.StreamEnded()
		}
		if ended && b.client {
			return
		}
	}
}

func (b *bridge) receiveFields(f *http2.MetaHeadersFrame) {
	status, text := f.PseudoValue("status"), ""
	for _, field := range f.RegularFields() {
		text += http.CanonicalHeaderKey(field.Name) + ": " + field.Value + "\r\n"
	}
	switch {
	case b.inBody:
		_, _ = fmt.Fprintf(b.script, "0\r\n%s\r\n", text)
		return
	case b.client:
		text = "HTTP/1.1 " + status + " \r\n" + text
	default:
		b.isHEAD.Store(f.PseudoValue("method") == "HEAD")
		text = fmt.Sprintf("%s %s HTTP/1.1\r\nHost: %s\r\n%s",
			f.PseudoValue("method"), f.PseudoValue("path"), f.PseudoValue("authority"), text)
	}
	b.inBody = !isInterim(status)
	empty := f.StreamEnded() || b.client && b.hasNoBody(status)
	if b.inChunks = b.inBody && !empty && value(f.Fields, "content-length") == ""; b.inChunks {
		text += "Transfer-Encoding: chunked\r\n"
	}
	_, _ = io.WriteString(b.script, text+"\r\n")
}

func (b *bridge) receiveData(f *http2.DataFrame) {
	if !b.inChunks {
		_, _ = b.script.Write(f.Data())
		return
	}
	_, _ = httputil.NewChunkedWriter(b.script).Write(f.Data())
	if f.StreamEnded() {
		_, _ = io.WriteString(b.script, "0\r\n\r\n")
	}
}

func (b *bridge) hasNoBody(status string) bool {
	return b.isHEAD.Load() || status == "204" || status == "304"
}

func isInterim(status string) bool { return strings.HasPrefix(status, "1") }

func value(fields []hpack.HeaderField, name string) string {
	for _, field := range fields {
		if field.Name == name {
			return field.Value
		}
	}
	return ""
}

// take removes a field and returns its value.
func take(fields *[]hpack.HeaderField, name string) string {
	defer func() {
		*fields = slices.DeleteFunc(*fields, func(f hpack.HeaderField) bool { return f.Name == name })
	}()
	return value(*fields, name)
}
