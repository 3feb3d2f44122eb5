package relay

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/http1/h1server"
)

// What the peers see is tested in testsuite/integration/fidelity.

const (
	get       = "GET http://site.test/ HTTP/1.1\r\nHost: site.test\r\n"
	post      = "POST http://site.test/ HTTP/1.1\r\nHost: site.test\r\n"
	endless   = "Content-Length: 999999999999\r\n\r\n"
	switching = "HTTP/1.1 101 Switching Protocols\r\n"
	upgrade   = "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
)

func dialTo(c net.Conn) *Transport {
	return &Transport{Dial: func(context.Context, string, string) (net.Conn, error) { return c, nil }}
}

// forward sends request through f. done is closed when the handler has returned.
func forward(ctx context.Context, t *testing.T, f *Forwarder, request string) (client, site net.Conn, done chan bool) {
	t.Helper()
	site, back := tcpLeg(t)
	f.Transport, done = dialTo(back), make(chan bool)
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(done)
		w.Header().Set("X-Caller", "kept")
		f.ServeHTTP(w, r)
	})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		_ = h1server.New(h1server.Options{Handler: handler, Logger: slog.Default()}).Serve(ctx, listener)
	}()
	client, err = net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	require.NoError(t, client.SetDeadline(time.Now().Add(waitTimeout)))
	_, err = io.WriteString(client, request)
	require.NoError(t, err)
	return client, site, done
}

// respond writes response once the request head has arrived.
func respond(site net.Conn, response string) {
	_, _ = http.ReadRequest(bufio.NewReader(site))
	_, _ = io.WriteString(site, response)
}

func TestForwarder_EndsStalledExchange(t *testing.T) {
	for name, c := range map[string]struct {
		request, response  string
		floodUp, floodDown bool
	}{
		"no response":        {request: get + "\r\n"},
		"silent client":      {request: post + endless},
		"site does not read": {request: post + endless, floodUp: true},
		"silent site":        {request: get + "\r\n", response: "HTTP/1.1 200 OK\r\n" + endless},
		"both silent":        {request: post + endless, response: "HTTP/1.1 200 OK\r\n" + endless},
		"unread response":    {request: get + "\r\n", response: "HTTP/1.1 200 OK\r\n" + endless, floodDown: true},
		"silent upgrade":     {request: get + upgrade, response: switching + upgrade},
		"unread upgrade":     {request: get + upgrade, response: switching + upgrade, floodDown: true},
	} {
		for cause, idle := range map[error]time.Duration{
			os.ErrDeadlineExceeded: 100 * time.Millisecond, context.Canceled: 0,
		} {
			t.Run(name+"/"+cause.Error(), func(t *testing.T) {
				t.Parallel()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if idle == 0 {
					time.AfterFunc(100*time.Millisecond, cancel)
				}
				var failure error
				f := &Forwarder{IdleTimeout: idle, ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
					failure = err
					w.WriteHeader(http.StatusGatewayTimeout)
				}}
				client, site, done := forward(ctx, t, f, c.request)
				if c.floodUp {
					go flood(client)
				}
				go func() {
					respond(site, c.response)
					if c.floodDown {
						flood(site)
					}
				}()
				await(t, done)
				if c.response == "" {
					require.ErrorIs(t, failure, cause)
					res, err := http.ReadResponse(bufio.NewReader(client), nil)
					require.NoError(t, err)
					require.Equal(t, http.StatusGatewayTimeout, res.StatusCode)
				}
			})
		}
	}
}

func TestForwarder_CountsSlowTrafficAsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trickle := func(w io.WriteCloser, n int) {
			for range n {
				<-time.After(time.Minute - 1)
				_, _ = io.WriteString(w, "a")
			}
			_ = w.Close()
		}
		body, client := io.Pipe()
		site, back := net.Pipe()
		go trickle(client, 3)
		go func() {
			r, _ := http.ReadRequest(bufio.NewReader(site))
			_ = drain(r.Body)
			_, _ = io.WriteString(site, "HTTP/1.1 200 OK\r\n\r\n")
			trickle(site, 5)
		}()
		var sent, received atomic.Int64
		f := Forwarder{Transport: dialTo(back), IdleTimeout: time.Minute}
		f.Count = func(_ *http.Request, s, r int64) { sent.Add(s); received.Add(r) }
		w := httptest.NewRecorder()
		f.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "http://site.test/", body))
		require.Equal(t, "aaaaa", w.Body.String())
		require.Equal(t, []int64{3, 5}, []int64{sent.Load(), received.Load()})
	})
}

func TestForwarder_AddsCallersHeadersToFinalResponse(t *testing.T) {
	for _, response := range []string{"HTTP/1.1 200 OK\r\n\r\n", "HTTP/1.1 200 Fine\r\n\r\n", switching + upgrade} {
		f := &Forwarder{ModifyResponse: func(res *http.Response) error { res.Header.Set("X-Hook", "kept"); return nil }}
		client, site, _ := forward(t.Context(), t, f, get+upgrade)
		respond(site, "HTTP/1.1 103 Early Hints\r\n\r\n"+response)
		in := bufio.NewReader(client)
		for _, want := range []string{"", "kept"} {
			res, err := http.ReadResponse(in, nil)
			require.NoError(t, err)
			require.Equal(t, want, res.Header.Get("X-Caller"), response)
			require.Equal(t, want, res.Header.Get("X-Hook"), response)
		}
	}
}

func TestForwarder_RejectedResponseBecomesBadGateway(t *testing.T) {
	f := &Forwarder{ModifyResponse: func(*http.Response) error { return errors.New("rejected") }}
	client, site, _ := forward(t.Context(), t, f, post+endless)
	respond(site, "HTTP/1.1 200 OK\r\n\r\n")
	res, err := http.ReadResponse(bufio.NewReader(client), nil)
	require.NoError(t, err)
	require.Equal(t, http.StatusBadGateway, res.StatusCode)
	require.True(t, res.Close, "the unread body must not be parsed as a request")
}

func TestForwarder_ResponseWithOwnReasonPhraseShowsWhetherItWasCut(t *testing.T) {
	const chunk = "HTTP/1.1 200 Fine\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n"
	for response, want := range map[string]error{chunk: syscall.ECONNRESET, chunk + "0\r\n\r\n": nil} {
		client, site, _ := forward(t.Context(), t, &Forwarder{}, get+"\r\n")
		respond(site, response)
		require.NoError(t, site.Close())
		res, err := http.ReadResponse(bufio.NewReader(client), nil)
		require.NoError(t, err)
		require.Equal(t, "200 Fine", res.Status)
		body, err := io.ReadAll(res.Body)
		require.Equal(t, "ab", string(body))
		require.ErrorIs(t, err, want)
	}
}

// pipeListener accepts the connections that are sent to it.
type pipeListener chan net.Conn

func (l pipeListener) Addr() net.Addr { return new(net.TCPAddr) }
func (l pipeListener) Close() error   { return nil }

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func TestForwarder_SendsShortResponseInOneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var responding sync.WaitGroup
		defer responding.Wait()
		client, front := net.Pipe() // on which a read returns no more than one write
		defer client.Close()
		site, back := net.Pipe()
		defer site.Close()
		listener := make(pipeListener)
		defer close(listener)
		server := h1server.New(h1server.Options{Handler: &Forwarder{Transport: dialTo(back)}, Logger: slog.Default()})
		go func() { _ = server.Serve(t.Context(), listener) }()
		listener <- front

		half := strings.Repeat("a", 6000)
		responding.Go(func() {
			respond(site, "HTTP/1.1 200 OK\r\nContent-Length: 12000\r\n\r\n"+half)
			<-time.After(gatherTime / 2)
			_, _ = io.WriteString(site, half)
		})
		_, err := io.WriteString(client, get+"\r\n")
		require.NoError(t, err)
		received := make([]byte, 64<<10)
		n, err := client.Read(received)
		require.NoError(t, err)
		_, body, _ := strings.Cut(string(received[:n]), "\r\n\r\n")
		require.Zero(t, 2*len(half)-len(body), "bytes that the first write lacks")
	})
}
