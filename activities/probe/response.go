package probe

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"strconv"
	"strings"
)

const (
	// maxHeaderBytes is ample for any proxy, and small enough for 200 concurrent probes.
	maxHeaderBytes      = 32 << 10
	maxInterimResponses = 5
)

// response is the status line and headers of a response to CONNECT.
type response struct {
	status int
	phrase string // untrusted reason phrase
	header textproto.MIMEHeader
}

// limitedConn counts the bytes read and fails at a limit.
type limitedConn struct {
	net.Conn
	bytesRead int
	limit     int // 0 means unlimited
}

// Read implements io.Reader.
func (c *limitedConn) Read(b []byte) (int, error) {
	if c.limit > 0 {
		if c.bytesRead >= c.limit {
			return 0, errTooLong
		}
		b = b[:min(len(b), c.limit-c.bytesRead)]
	}
	n, err := c.Conn.Read(b)
	c.bytesRead += n
	return n, err
}

// bufferedConn reads through r, which may hold tunnel bytes that arrived with the headers.
type bufferedConn struct {
	net.Conn
	r io.Reader
}

// Read implements io.Reader.
func (b bufferedConn) Read(p []byte) (int, error) { return b.r.Read(p) }

// readFinalResponse skips 1xx responses. It does not read the body, which is unbounded and does
// not affect the result.
func readFinalResponse(r *bufio.Reader) (response, error) {
	for range maxInterimResponses {
		resp, err := readResponse(r)
		if err != nil || resp.status >= 200 || resp.status == 101 {
			return resp, err
		}
	}
	return response{}, errTooManyInterim
}

func readResponse(r *bufio.Reader) (response, error) {
	if err := checkHTTPPrefix(r); err != nil {
		return response{}, err
	}
	text := textproto.NewReader(r)
	line, err := text.ReadLine()
	if err != nil {
		return response{}, err
	}
	resp, err := parseStatus(line)
	if err != nil {
		return response{}, err
	}
	resp.header, err = text.ReadMIMEHeader()
	return resp, err
}

// checkHTTPPrefix peeks byte by byte, to reject a non-HTTP banner without waiting for a newline.
func checkHTTPPrefix(r *bufio.Reader) error {
	const prefix = "HTTP/"
	for n := 1; n <= len(prefix); n++ {
		b, err := r.Peek(n)
		if err != nil {
			return err
		}
		if string(b) != prefix[:n] {
			return errNotHTTP
		}
	}
	return nil
}

// parseStatus parses "HTTP/1.1 200 Connection established". The reason phrase is optional.
func parseStatus(line string) (response, error) {
	_, rest, _ := strings.Cut(line, " ")
	code, phrase, _ := strings.Cut(strings.TrimLeft(rest, " "), " ")
	status, err := strconv.Atoi(code)
	if err != nil || len(code) != 3 || status < 100 {
		return response{}, fmt.Errorf("%w: its status is not three digits", errMalformed)
	}
	return response{status: status, phrase: strings.TrimSpace(phrase)}, nil
}
