package h1server

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// In these tests, | stands for CRLF.
const (
	get    = "GET / HTTP/1.1|Host: a||"
	served = "HTTP/1.1 200 OK|Content-Length: 0||"
)

func handle(w http.ResponseWriter, req *http.Request) {
	w.Header()["Date"] = nil
	switch req.URL.Path {
	case "/echo":
		_, _ = io.Copy(w, req.Body)
	case "/stream":
		_ = http.NewResponseController(w).Flush()
		_, _ = io.WriteString(w, "page")
	case "/short":
		w.Header().Set("Content-Length", "4")
	case "/slow":
		<-time.After(time.Hour)
	case "/deadline":
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Second))
	case "/hints":
		w.WriteHeader(http.StatusEarlyHints)
	case "/panic":
		panic("a bug")
	}
}

func newServer(log io.Writer) *Server {
	return New(Options{
		Handler: http.HandlerFunc(handle), Limits: Limits{HeaderTimeout: time.Second, IdleTimeout: time.Minute},
		Logger: slog.New(slog.NewTextHandler(log, nil)),
	})
}

// converse sends the pieces two seconds apart, and returns all that arrives until the server closes.
func converse(t *testing.T, s *Server, pieces ...string) string {
	client, socket := net.Pipe()
	go s.serve(t.Context(), socket)
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() {
		for _, piece := range pieces {
			_, _ = io.WriteString(client, strings.ReplaceAll(piece, "|", "\r\n"))
			<-time.After(2 * time.Second)
		}
	})
	received, _ := io.ReadAll(client)
	return strings.ReplaceAll(string(received), "\r\n", "|")
}

func TestServer_FramesResponsesAndKnowsWhenToClose(t *testing.T) {
	for request, want := range map[string]string{
		get: served + served,
		"POST /echo HTTP/1.1|Host: a|Content-Length: 2||hi|": "HTTP/1.1 200 OK|Content-Length: 2||hi" + served,
		"POST /echo HTTP/1.1|Host: a|Expect: 100-continue|Content-Length: 2||hi": "HTTP/1.1 100 Continue||" +
			"HTTP/1.1 200 OK|Content-Length: 2||hi" + served,
		"GET /stream HTTP/1.1|Host: a||":          "HTTP/1.1 200 OK|Transfer-Encoding: chunked||4|page|0||" + served,
		"HEAD /stream HTTP/1.1|Host: a||":         "HTTP/1.1 200 OK||" + served,
		"GET /slow HTTP/1.1|Host: a||":            served + served,
		"GET / HTTP/1.0|Connection: keep-alive||": "HTTP/1.0 200 OK|Connection: keep-alive|Content-Length: 0||" + served,

		"GET /hints HTTP/1.1|Host: a||": "HTTP/1.1 103 Early Hints||" + served + served,
		"GET /hints HTTP/1.0||":         "HTTP/1.0 200 OK|Connection: close|Content-Length: 0||",

		"HEAD /echo HTTP/1.1|Host: a|Content-Length: 2||hi": "HTTP/1.1 200 OK|Content-Length: 2||" + served,

		"GET /stream HTTP/1.0|Connection: keep-alive||":      "HTTP/1.0 200 OK|Connection: close||page",
		"GET / HTTP/1.1|Host: a|Connection: close||":         "HTTP/1.1 200 OK|Connection: close|Content-Length: 0||",
		"POST / HTTP/1.1|Host: a|Content-Length: 27||":       "HTTP/1.1 200 OK|Connection: close|Content-Length: 0||",
		"POST /stream HTTP/1.1|Host: a|Content-Length: 27||": "HTTP/1.1 200 OK|Transfer-Encoding: chunked||4|page|0||",
		"GET /short HTTP/1.1|Host: a||":                      "HTTP/1.1 200 OK|Content-Length: 4||",
	} {
		synctest.Test(t, func(t *testing.T) {
			assert.Equal(t, want, converse(t, newServer(io.Discard), request, get), request)
			assert.Equal(t, want, converse(t, newServer(io.Discard), request+get), "pipelined: "+request)
		})
	}
}

func TestServer_DropsASlowHead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		assert.Empty(t, converse(t, newServer(io.Discard), "", get))
		assert.Equal(t, served, converse(t, newServer(io.Discard), get, get[:9], get[9:]))
	})
}

func TestServer_NoticesAClientThatLeavesDuringALaterRequest(t *testing.T) {
	for _, early := range []string{"", "|", get} {
		synctest.Test(t, func(t *testing.T) {
			var noticed atomic.Bool
			s := newServer(io.Discard)
			s.opts.Handler = http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
				if req.URL.Path == "/wait" {
					<-req.Context().Done()
					noticed.Store(true)
				}
			})
			client, socket := net.Pipe()
			go s.serve(t.Context(), socket)
			go func() { _, _ = io.Copy(io.Discard, client) }()
			for _, piece := range []string{get, "GET /wait HTTP/1.1|Host: a||", early} {
				_, _ = io.WriteString(client, strings.ReplaceAll(piece, "|", "\r\n"))
				synctest.Wait()
			}
			assert.False(t, noticed.Load())
			_ = client.Close()
			synctest.Wait()
			assert.True(t, noticed.Load(), "after sending %q early", early)
		})
	}
}

func TestServer_WriteDeadlineEndsWithItsResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		assert.Equal(t, served+served, converse(t, newServer(io.Discard), "GET /deadline HTTP/1.1|Host: a||", get))
	})
}

func TestServer_PanicEndsOnlyItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := newServer(&log)
		assert.Empty(t, converse(t, s, "GET /panic HTTP/1.1|Host: a||"))
		assert.Contains(t, log.String(), "a bug")
		assert.Equal(t, served, converse(t, s, get))
	})
}

func TestServer_ShutdownWaitsOnlyForRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(io.Discard)
		idle, busy := make(chan string, 1), make(chan string, 1)
		go func() { idle <- converse(t, s, get) }()
		go func() { busy <- converse(t, s, "GET /slow HTTP/1.1|Host: a||") }()
		<-time.After(5 * time.Second)
		var stopped atomic.Bool
		go func() {
			s.Shutdown(t.Context())
			stopped.Store(true)
		}()
		synctest.Wait()
		assert.Len(t, idle, 1)
		assert.False(t, stopped.Load())
		assert.Empty(t, converse(t, s, get))
		assert.Equal(t, "HTTP/1.1 200 OK|Connection: close|Content-Length: 0||", <-busy)
		synctest.Wait()
		assert.True(t, stopped.Load())
	})
}

// failingListener returns its errors in turn.
type failingListener struct {
	net.Listener
	errs []error
}

func (l *failingListener) Accept() (net.Conn, error) {
	err := l.errs[0]
	l.errs = l.errs[1:]
	return nil, &net.OpError{Op: "accept", Err: err}
}

func TestServer_OutlastsALackOfDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		l := &failingListener{errs: []error{syscall.EMFILE, syscall.ENFILE, net.ErrClosed}}
		assert.ErrorIs(t, newServer(&log).Serve(t.Context(), l), net.ErrClosed)
		assert.Equal(t, 1, strings.Count(log.String(), "cannot accept"))
	})
}

func TestServer_LeavesAHijackedSocketToItsHandler(t *testing.T) {
	for _, request := range []string{get, "CONNECT a:443 HTTP/1.1|Host: a:443||"} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(io.Discard)
			s.opts.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				controller := http.NewResponseController(w)
				socket, _, err := controller.Hijack()
				assert.NoError(t, err)
				go func() { // outlasts the handler, as a tunnel does
					defer socket.Close()
					_, _ = io.CopyN(socket, socket, int64(len("ping")))
				}()

				_, err = io.WriteString(w, "page")
				assert.ErrorIs(t, err, http.ErrHijacked)
				assert.ErrorIs(t, controller.Flush(), http.ErrHijacked)
				_, _, err = controller.Hijack()
				assert.ErrorIs(t, err, http.ErrHijacked)
			})
			assert.Equal(t, "ping", converse(t, s, request, "ping"))
		})
	}
}

func TestServer_KeepsALateWriteOutOfTheNextResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var previous http.ResponseWriter
		s := newServer(io.Discard)
		s.opts.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if previous != nil {
				_, _ = io.WriteString(previous, "late")
				assert.ErrorIs(t, http.NewResponseController(previous).Flush(), net.ErrClosed)
			}
			previous = w
			handle(w, req)
		})
		assert.Equal(t, served+served, converse(t, s, get, get))
	})
}
