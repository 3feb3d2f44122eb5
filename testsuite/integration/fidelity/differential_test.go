package fidelity

import (
	"bufio"
	"crypto/tls"
	"encoding/base64"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var seeds = flag.Uint64("seeds", 30, "connections in each differential test")

const exchangesPerSeed = 10

// message is what a client or a site has received.
type message struct {
	head    []string // as written, including any interim response
	body    string
	trailer []string
}

// readLines reads up to an empty line.
func readLines(in *bufio.Reader) (lines []string, _ error) {
	for {
		line, err := in.ReadString('\n')
		line = strings.TrimRight(line, "\r\n")
		if err != nil || line == "" {
			return lines, err
		}
		lines = append(lines, line)
	}
}

// readBody shares no code with the gateway.
func (m *message) readBody(in *bufio.Reader) (err error) {
	var body []byte
	if strings.Contains(strings.ToLower(strings.Join(m.head, "\n")), "\ntransfer-encoding:") {
		body, err = io.ReadAll(httputil.NewChunkedReader(in))
		if err == nil {
			m.trailer, err = readLines(in)
		}
	} else if lengths := fields(m.head)["content-length"]; lengths != nil {
		length, _ := strconv.Atoi(lengths[0])
		body = make([]byte, length)
		_, err = io.ReadFull(in, body)
	}
	m.body = string(body)
	return err
}

// withoutKnownDifferences removes from a response's head what docs/reference/http.md says may differ.
func withoutKnownDifferences(head []string) []string {
	status := strings.Fields(head[0])[1]
	framed := false
	return slices.DeleteFunc(head, func(line string) bool {
		name, _, _ := strings.Cut(strings.ToLower(line), ":")
		if name == "transfer-encoding" && !hasBody("GET", status) {
			return true
		}
		if name == "content-length" || name == "transfer-encoding" {
			repeated := framed
			framed = true
			return repeated
		}
		return slices.Contains([]string{"", "nonsense", "keep-alive", "proxy-status"}, name)
	})
}

// scriptedSite answers each request with the next response that it is given.
type scriptedSite struct {
	addr      string
	requests  chan message
	responses chan string
}

func newScriptedSite(l net.Listener) *scriptedSite {
	s := &scriptedSite{l.Addr().String(), make(chan message, 1), make(chan string, 1)}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go s.serve(conn)
		}
	}()
	return s
}

func (s *scriptedSite) serve(conn net.Conn) {
	defer conn.Close()
	in := bufio.NewReader(conn)
	for {
		head, err := readLines(in)
		request := message{head: head}
		if err != nil || request.readBody(in) != nil {
			return
		}
		s.requests <- request
		_, _ = io.WriteString(conn, <-s.responses)
	}
}

// play returns what the site and the client receive of x.
func (s *scriptedSite) play(t *testing.T, client net.Conn, x generated) (request, response message) {
	t.Helper()
	s.responses <- x.response
	_, err := io.WriteString(client, strings.ReplaceAll(x.request, "SITE", s.addr))
	require.NoError(t, err)
	in := bufio.NewReader(client)
	status := "103"
	for status == "103" {
		head, err := readLines(in)
		require.NoError(t, err)
		status = strings.Fields(head[0])[1]
		response.head = append(response.head, withoutKnownDifferences(head)...)
	}
	if hasBody(strings.Fields(x.request)[0], status) {
		require.NoError(t, response.readBody(in))
	}
	require.Zero(t, in.Buffered())
	require.Len(t, s.requests, 1, response)
	return <-s.requests, response
}

func (g tlsGateway) dial(t *testing.T) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", g.addr)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(timeout)))
	return conn
}

func (g tlsGateway) tunnel(t *testing.T, user, addr string) net.Conn {
	t.Helper()
	conn := g.dial(t)
	login := base64.StdEncoding.EncodeToString([]byte(user + ":any"))
	fmt.Fprintf(conn, "CONNECT %s HTTP/1.1\r\nProxy-Authorization: Basic %s\r\n\r\n", addr, login)
	reply, err := readLines(bufio.NewReader(conn))
	require.NoError(t, err)
	require.Contains(t, reply[0], "200")
	return conn
}

func eachSeed(t *testing.T, test func(*testing.T, generator)) {
	t.Helper()
	for seed := range *seeds {
		g := generator{rand.New(rand.NewPCG(seed, 0))}
		if passed := t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, g) }); !passed {
			return
		}
	}
}

func TestDifferential_InterceptedHTTP1LooksLikeATunnel(t *testing.T) {
	t.Parallel()
	proxy := newTLSGateway(t)
	config := proxy.site.Server()
	config.NextProtos = []string{h2, h1} // the site fails if the gateway takes up the first
	site := newScriptedSite(tls.NewListener(listen(t), config))
	client := &tls.Config{RootCAs: proxy.roots, ServerName: "127.0.0.1"}
	eachSeed(t, func(t *testing.T, g generator) {
		tunnel := tls.Client(proxy.tunnel(t, "crawler", site.addr), client)
		intercepted := tls.Client(proxy.tunnel(t, "tls-intercept", site.addr), client)
		for range exchangesPerSeed {
			x := g.exchange("Connection: Keep-Alive", "Keep-Alive: 300", "TE: trailers", "Connection: X-Api-Key")
			wantRequest, wantResponse := site.play(t, tunnel, x)
			request, response := site.play(t, intercepted, x)
			require.Equal(t, wantRequest, request)
			require.Equal(t, wantResponse, response)
		}
	})
}

func TestDifferential_PlainHTTPLooksLikeATunnel(t *testing.T) {
	t.Parallel()
	proxy := newTLSGateway(t)
	site := newScriptedSite(listen(t))
	eachSeed(t, func(t *testing.T, g generator) {
		tunnel, plain := proxy.tunnel(t, "crawler", site.addr), proxy.dial(t)
		for range exchangesPerSeed {
			x := g.exchange()
			wantRequest, wantResponse := site.play(t, tunnel, x)
			x.request = strings.Replace(x.request, " /", " http://SITE/", 1)
			request, response := site.play(t, plain, x)
			require.Equal(t, wantRequest, request)
			require.Equal(t, wantResponse, response)
		}
	})
}
