// Package loadgen is a closed-loop HTTP load generator with persistent connections. It shares
// CPUs with the server under test, so it parses only the status and Content-Length.
package loadgen

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"
)

// Load describes a request to send repeatedly.
type Load struct {
	Address     string // host:port
	Path        string // an absolute URL if Address is a proxy
	Header      string // lines that end in \r\n
	WantStatus  int    // any other status is an error
	Connections int
	Duration    time.Duration
}

// Result holds the timings of a run.
type Result struct {
	Elapsed   float64   // seconds
	Latencies []float64 // seconds
}

// bufferSize is the read buffer size. Larger buffers were no faster.
const bufferSize = 256 << 10

// responseTimeout turns a hanging server into an error.
const responseTimeout = 30 * time.Second

// Run sends requests until Duration has elapsed or ctx is done.
func (l Load) Run(ctx context.Context) (Result, error) {
	ctx, cancel := context.WithTimeout(ctx, l.Duration)
	defer cancel()
	clients := make([]*client, l.Connections)
	errs := make([]error, l.Connections)
	var group sync.WaitGroup
	start := time.Now()
	for i := range clients {
		c := &client{load: l, buffer: make([]byte, bufferSize)}
		clients[i] = c
		group.Go(func() { errs[i] = c.run(ctx) })
	}
	group.Wait()
	o := Result{Elapsed: time.Since(start).Seconds()}
	for i, c := range clients {
		if errs[i] != nil {
			return o, fmt.Errorf("GET %s from %s: %w", l.Path, l.Address, errs[i])
		}
		o.Latencies = append(o.Latencies, c.latencies...)
	}
	return o, nil
}

// client is one connection.
type client struct {
	load      Load
	conn      net.Conn
	buffer    []byte
	latencies []float64
}

func (c *client) run(ctx context.Context) (err error) {
	c.conn, err = new(net.Dialer).DialContext(ctx, "tcp", c.load.Address)
	if err != nil {
		return err
	}
	defer func() { _ = c.conn.Close() }()
	if err := c.conn.SetDeadline(time.Now().Add(c.load.Duration + responseTimeout)); err != nil {
		return err
	}
	request := []byte("GET " + c.load.Path + " HTTP/1.1\r\nHost: " + c.load.Address + "\r\n" + c.load.Header + "\r\n")
	for ctx.Err() == nil {
		start := time.Now()
		if _, err := c.conn.Write(request); err != nil {
			return err
		}
		status, length, buffered, err := c.readHeader()
		if err != nil {
			return err
		}
		if status != c.load.WantStatus {
			return fmt.Errorf("got status %d, want %d", status, c.load.WantStatus)
		}
		if err := c.discard(length - buffered); err != nil {
			return err
		}
		c.latencies = append(c.latencies, time.Since(start).Seconds())
	}
	return nil
}

// readHeader reads a response header. buffered is the number of body bytes read with it.
func (c *client) readHeader() (status, length, buffered int, err error) {
	for got := 0; got < len(c.buffer); {
		n, err := c.conn.Read(c.buffer[got:])
		if err != nil {
			return 0, 0, 0, err
		}
		got += n
		if header, _, complete := bytes.Cut(c.buffer[:got], []byte("\r\n\r\n")); complete {
			status, length, err := parseHeader(header)
			return status, length, got - len(header) - len("\r\n\r\n"), err
		}
	}
	return 0, 0, 0, fmt.Errorf("response header exceeds %d bytes", len(c.buffer))
}

func (c *client) discard(left int) error {
	for left > 0 {
		n, err := c.conn.Read(c.buffer[:min(left, len(c.buffer))])
		if err != nil {
			return err
		}
		left -= n
	}
	return nil
}

// parseHeader returns the status and Content-Length, which defaults to 0.
func parseHeader(header []byte) (status, length int, err error) {
	statusLine, fields, _ := bytes.Cut(header, []byte("\r\n"))
	const at, digits = len("HTTP/1.1 "), 3
	if len(statusLine) < at+digits {
		return 0, 0, fmt.Errorf("invalid HTTP status line %q", statusLine)
	}
	if status, err = strconv.Atoi(string(statusLine[at : at+digits])); err != nil {
		return 0, 0, err
	}
	name := []byte("content-length:")
	for line := range bytes.SplitSeq(fields, []byte("\r\n")) {
		if len(line) > len(name) && bytes.EqualFold(line[:len(name)], name) {
			length, err = strconv.Atoi(string(bytes.TrimSpace(line[len(name):])))
			return status, length, err
		}
	}
	return status, 0, nil
}
