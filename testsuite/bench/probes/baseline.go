package probes

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// probeDirectly is the baseline. It performs only the network exchange of a probe, in one
// goroutine per proxy.
func probeDirectly(ctx context.Context, proxies []v1.Proxy, target probe.Target, concurrency int) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for _, p := range proxies {
		address := net.JoinHostPort(p.Status.IP, strconv.Itoa(p.Spec.Port))
		group.Go(func() error { return connect(ctx, address, target) })
	}
	return group.Wait()
}

// connect opens a tunnel to the target, verifies its certificate and sends one GET.
func connect(ctx context.Context, address string, target probe.Target) error {
	const timeout = 30 * time.Second
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(conn, "CONNECT %[1]s HTTP/1.1\r\nHost: %[1]s\r\n\r\n", target.Address()); err != nil {
		return err
	}
	if err := readResponse(bufio.NewReader(conn), http.MethodConnect); err != nil {
		return err
	}
	tlsConn := tls.Client(conn, &tls.Config{
		ServerName: target.Host, RootCAs: target.Roots, MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"},
	})
	_, err = fmt.Fprintf(tlsConn, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", target.Address())
	if err != nil {
		return err
	}
	return readResponse(bufio.NewReader(tlsConn), http.MethodGet)
}

func readResponse(r *bufio.Reader, method string) error {
	//nolint:bodyclose // the caller closes the connection
	resp, err := http.ReadResponse(r, &http.Request{Method: method})
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", method, resp.Status)
	}
	if method == http.MethodConnect {
		return nil
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}
