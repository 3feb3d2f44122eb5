package gateway

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
)

var errWrongResponse = errors.New("wrong response")

// createCA generates the subject's CA. The client trusts no other, so a subject that merely
// relayed the tunnel would fail.
func (b *testbed) createCA() (keypair.Files, error) {
	files, certificatePEM, err := writeCA(filepath.Join(b.dir, "ca.crt"))
	b.roots = x509.NewCertPool()
	b.roots.AppendCertsFromPEM(certificatePEM)
	return files, err
}

// httpsConnection is a connection through a proxy to an HTTPS site.
type httpsConnection struct {
	*http.ClientConn
	protocol protocol
	host     string // of its requests
}

const httpsPort = 443

func (b *testbed) interceptingProxy() *url.URL {
	if b.isRun {
		return &url.URL{Scheme: "http", Host: b.address}
	}
	return &url.URL{Scheme: "http", Host: b.address, User: url.UserPassword("tls-intercept", b.token)}
}

// dial is a dialer for p's site, whose connections the subject intercepts.
func (p protocol) dial(ctx context.Context, b *testbed, _ []byte) (connection, error) {
	conn, err := p.connect(ctx, b.interceptingProxy(), b.roots, httpsPort)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// connect opens a connection through proxy to p's site. It never resumes a TLS session.
func (p protocol) connect(
	ctx context.Context, proxy *url.URL, roots *x509.CertPool, port int,
) (httpsConnection, error) {
	transport := &http.Transport{
		Proxy: http.ProxyURL(proxy), TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: p.alpn == http2.alpn,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			_ = conn.SetDeadline(time.Now().Add(connTimeout))
			if p.alpn == http1.alpn {
				return newOrderedConn(conn), nil
			}
			return conn, nil
		},
	}
	address := net.JoinHostPort(p.site, strconv.Itoa(port))
	conn, err := transport.NewClientConn(ctx, "https", address)
	return httpsConnection{ClientConn: conn, protocol: p, host: strings.TrimSuffix(address, ":443")}, err
}

// orderedConn holds back a response until the Write of its request has returned.
//
// On a busy machine, the subject can answer while the goroutine that wrote the request still waits for a CPU. After 50
// ms of that, net/http closes the healthy connection, and fails the next request with "persistConn.readLoop exiting".
// HTTP/2 has no such rule, and must be able to read while it writes.
type orderedConn struct {
	net.Conn
	writing chan struct{} // a lock for which synctest can wait
}

func newOrderedConn(conn net.Conn) *orderedConn {
	return &orderedConn{Conn: conn, writing: make(chan struct{}, 1)}
}

func (c *orderedConn) Write(p []byte) (int, error) {
	c.writing <- struct{}{}
	n, err := c.Conn.Write(p)
	<-c.writing
	return n, err
}

func (c *orderedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.writing <- struct{}{}
	<-c.writing
	return n, err
}

func (c httpsConnection) fetch(size uint32, buffer []byte) error {
	return c.send(http.MethodGet, nil, size, buffer)
}

// send makes a request whose response has size bytes, and checks that response.
func (c httpsConnection) send(method string, body io.Reader, size uint32, buffer []byte) error {
	//nolint:noctx // the connection has a deadline
	req, err := http.NewRequest(method, fmt.Sprintf("https://%s/%d", c.host, size), body)
	if err != nil {
		return err
	}
	resp, err := c.RoundTrip(req)
	if err != nil {
		return err
	}
	return errors.Join(c.protocol.check(resp, size, buffer), resp.Body.Close())
}

// check reads resp. It must be servePage's, and have travelled in p on both sides of the subject.
func (p protocol) check(resp *http.Response, size uint32, buffer []byte) error {
	atSite := resp.Header.Get(siteProtocolHeader)
	if resp.StatusCode != http.StatusOK || resp.Proto != p.name || atSite != p.name {
		return fmt.Errorf("%w: %s in %s with %q at the site and Proxy-Status %q; want 200 in %s",
			errWrongResponse, resp.Status, resp.Proto, atSite, resp.Header.Get("Proxy-Status"), p.name)
	}
	got, err := io.CopyBuffer(zeroChecker{}, resp.Body, buffer)
	if err == nil && got != int64(size) {
		return fmt.Errorf("%w: got %d bytes, want %d", errWrongResponse, got, size)
	}
	return err
}

// zeroChecker is a writer that accepts only zero bytes.
type zeroChecker struct{}

func (zeroChecker) Write(p []byte) (int, error) {
	if bytes.Count(p, []byte{0}) != len(p) {
		return 0, fmt.Errorf("%w: the body was changed", errWrongResponse)
	}
	return len(p), nil
}
