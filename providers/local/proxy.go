package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/textproto"
	"os"
	"strings"
	"time"

	"github.com/elazarl/goproxy"
)

const (
	dialTimeout           = 10 * time.Second // includes name resolution
	readHeaderTimeout     = 10 * time.Second
	responseHeaderTimeout = 2 * time.Minute
	idleTimeout           = 5 * time.Minute // no traffic in either direction
	maxHeaderBytes        = 64 << 10

	maxIdleConnsPerHost = 8
	idleConnTimeout     = 30 * time.Second
)

// proxyServer is the HTTP server around the forward proxy.
type proxyServer struct {
	http    *http.Server
	idle    time.Duration
	tunnels *tunnels
}

func newProxyServer(listenAddr net.Addr, idle time.Duration, log *slog.Logger) *proxyServer {
	tunnels := new(tunnels)
	return &proxyServer{
		idle:    idle,
		tunnels: tunnels,
		http: &http.Server{
			Handler:           newProxy(newEgress(listenAddr, idle), tunnels),
			ReadHeaderTimeout: readHeaderTimeout,
			IdleTimeout:       idle,
			MaxHeaderBytes:    maxHeaderBytes,
			ConnContext:       withClient,
			ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		},
	}
}

// Serve runs the forward proxy on l and closes it. When ctx is done, Serve shuts down gracefully
// and returns nil. Other loopback backends use it, such as the fake Compute Engine.
func Serve(ctx context.Context, l net.Listener, log *slog.Logger) error {
	s := newProxyServer(l.Addr(), idleTimeout, log)
	serveErr := make(chan error, 1)
	go func() { serveErr <- s.serve(l) }()
	select {
	case <-ctx.Done():
		s.shutdown(context.WithoutCancel(ctx), shutdownGrace)
		return <-serveErr
	case err := <-serveErr:
		return err
	}
}

func (s *proxyServer) serve(l net.Listener) error {
	err := s.http.Serve(loopbackListener{l, s.idle})
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// shutdown waits up to grace for active requests and tunnels, then closes the server.
func (s *proxyServer) shutdown(ctx context.Context, grace time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	if err := s.http.Shutdown(ctx); err == nil {
		s.tunnels.wait(ctx)
	}
	_ = s.http.Close()
}

// newProxy returns a forward proxy for CONNECT and absolute-form HTTP requests. It does not
// inspect tunnels, read proxy settings from the environment or log requests.
func newProxy(out *egress, tunnels *tunnels) http.Handler {
	proxy := goproxy.NewProxyHttpServer()
	proxy.Logger = discardLogger{}
	proxy.KeepAcceptEncoding = true
	proxy.NonproxyHandler = http.HandlerFunc(notAProxyRequest)
	proxy.Tr = out.transport()
	proxy.ConnectDial = nil // the default honours HTTPS_PROXY
	proxy.ConnectDialWithReq = func(req *http.Request, network, addr string) (net.Conn, error) {
		target, err := out.dial(req.Context(), network, addr)
		if err != nil {
			return nil, err
		}
		tunnels.track(clientOf(req.Context()), target)
		return target, nil
	}
	proxy.ConnectionErrHandler = func(w io.Writer, _ *goproxy.ProxyCtx, err error) { writeBadGateway(w, err) }
	proxy.OnRequest().DoFunc(rewriteRequest)
	proxy.OnResponse().DoFunc(rewriteResponse)
	return proxy
}

// discardLogger silences goproxy, whose messages contain the URLs that clients request.
type discardLogger struct{}

func (discardLogger) Printf(string, ...any) {}

func notAProxyRequest(w http.ResponseWriter, _ *http.Request) {
	http.Error(w, "this is a forward proxy: send CONNECT host:port, or a request with an absolute http:// URL",
		http.StatusBadRequest)
}

// hopByHop lists the headers to strip in addition to those named in Connection. It includes
// Upgrade, so WebSockets must use CONNECT.
var hopByHop = []string{
	"Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authorization", "Proxy-Authenticate",
	"Te", "Trailer", "Upgrade",
}

// rewriteRequest strips hop-by-hop headers and adds nothing that identifies the client or proxy.
func rewriteRequest(r *http.Request, _ *goproxy.ProxyCtx) (*http.Request, *http.Response) {
	if r.URL.Scheme != "http" {
		return r, goproxy.NewResponse(r, goproxy.ContentTypeText, http.StatusBadRequest,
			"this proxy forwards http:// URLs; use CONNECT for everything else\n")
	}
	dropHopByHop(r.Header)
	if _, ok := r.Header["User-Agent"]; !ok {
		r.Header.Set("User-Agent", "") // or the transport would add its own
	}
	return r, nil
}

// rewriteResponse strips hop-by-hop headers, or builds an error response if the request failed.
func rewriteResponse(r *http.Response, ctx *goproxy.ProxyCtx) *http.Response {
	if r != nil {
		dropHopByHop(r.Header)
		if _, ok := r.Header["Content-Type"]; !ok {
			r.Header["Content-Type"] = nil // disables content sniffing
		}
		return r
	}
	code, text := badGateway(ctx.Error)
	return goproxy.NewResponse(ctx.Req, goproxy.ContentTypeText, code, text)
}

func dropHopByHop(h http.Header) {
	for _, line := range h.Values("Connection") {
		for name := range strings.SplitSeq(line, ",") {
			h.Del(textproto.TrimString(name))
		}
	}
	for _, name := range hopByHop {
		h.Del(name)
	}
}

// badGateway returns the status code and body for a failure to reach the target.
func badGateway(err error) (code int, text string) {
	if err == nil {
		err = errors.New("no response")
	}
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		return http.StatusGatewayTimeout, "target timed out: " + err.Error() + "\n"
	}
	return http.StatusBadGateway, "target unreachable: " + err.Error() + "\n"
}

// writeBadGateway writes an error response to a hijacked CONNECT connection.
func writeBadGateway(w io.Writer, err error) {
	code, text := badGateway(err)
	_, _ = fmt.Fprintf(w, "HTTP/1.1 %d %s\r\nContent-Type: text/plain; charset=utf-8\r\n"+
		"Content-Length: %d\r\nConnection: close\r\n\r\n%s", code, http.StatusText(code), len(text), text)
}
