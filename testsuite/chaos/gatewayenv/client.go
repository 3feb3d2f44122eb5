package gatewayenv

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"time"

	"golang.org/x/net/proxy"
)

// requestTimeout allows for a slow response that is cut by a freeze, detected and then repeated.
const requestTimeout = 2*slowDuration + freezeDetection + time.Second

var (
	errCorrupt     = errors.New("wrong body")
	nextHopPattern = regexp.MustCompile(`next-hop="([^"]*)"`)
)

// client sends each request on a new connection. It avoids http.Transport, which retries.
type client struct {
	gateway, token string
	selector       string // the user name, without a sticky id
}

func (c client) send(ctx context.Context, p plan, target string) request {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r := request{plan: p, start: time.Now()}
	r.err = c.exchange(ctx, &r, target)
	r.end = time.Now()
	return r
}

func (c client) exchange(ctx context.Context, r *request, target string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.gateway)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	in := bufio.NewReader(conn)
	message, login := r.tunnelMessage(target), c.login(r.plan)
	header := proxyHeader(login, target)
	switch r.protocol {
	case connect, keepAlive:
		_, err = r.roundTrip(conn, in, fmt.Appendf(nil, "CONNECT %s %s\r\n", target, header))
	case socks5:
		err = socksHandshake(conn, login, target)
	case plainGET:
		message = fmt.Appendf(nil, "GET http://%s/%d %s\r\n", target, r.id, header)
	case plainPOST:
		message = fmt.Appendf(nil, "POST http://%s/%d %sContent-Length: %d\r\n\r\n%s", target, r.id, header, r.size, r.body())
	}
	if err != nil {
		return fmt.Errorf("opening the tunnel: %w", err)
	}
	body, err := r.roundTrip(conn, in, message)
	if err != nil {
		return err
	}
	return verify(body, r.body())
}

func (c client) login(p plan) proxy.Auth {
	login := proxy.Auth{User: c.selector, Password: c.token}
	if p.session != "" {
		login.User += ",session-" + p.session
	}
	return login
}

// proxyHeader returns what follows the target in a request to the gateway, without the final empty line.
func proxyHeader(login proxy.Auth, target string) string {
	return fmt.Sprintf("HTTP/1.1\r\nHost: %s\r\nProxy-Authorization: Basic %s\r\n",
		target, base64.StdEncoding.EncodeToString([]byte(login.User+":"+login.Password)))
}

func (p plan) tunnelMessage(target string) []byte {
	return fmt.Appendf(nil, "GET /%d HTTP/1.1\r\nHost: %s\r\n\r\n", p.id, target)
}

// roundTrip sends message and returns the body of a 200 response.
func (r *request) roundTrip(out io.Writer, in *bufio.Reader, message []byte) (io.Reader, error) {
	_, writeErr := out.Write(message)       // an early response explains more than this error
	resp, err := http.ReadResponse(in, nil) //nolint:bodyclose // the caller closes the connection
	if err != nil {
		return nil, errors.Join(writeErr, err)
	}
	status := resp.Header.Get("Proxy-Status")
	if match := nextHopPattern.FindStringSubmatch(status); match != nil {
		r.nextHop = match[1]
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s (%s)", resp.Status, status)
	}
	return resp.Body, nil
}

// verify returns errCorrupt for wrong bytes, and for a truncation that a client could not detect.
func verify(body io.Reader, want []byte) error {
	got, err := io.ReadAll(body)
	if !bytes.HasPrefix(want, got) || (err == nil && len(got) < len(want)) {
		return fmt.Errorf("%w: got %d bytes, want %d", errCorrupt, len(got), len(want))
	}
	return err
}

func socksHandshake(conn net.Conn, login proxy.Auth, target string) error {
	dialer, err := proxy.SOCKS5("tcp", conn.RemoteAddr().String(), &login, connected{conn})
	if err == nil {
		_, err = dialer.Dial("tcp", target)
	}
	return err
}

// connected is a dialer that returns an existing connection.
type connected struct{ conn net.Conn }

func (c connected) Dial(_, _ string) (net.Conn, error) { return c.conn, nil }
