package relay

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"os"
	"time"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// Forwarder passes on requests for an absolute URL and their responses, without their hop-by-hop
// headers. It adds no header and logs nothing. For HTTP/1 it needs the server of package h1server.
type Forwarder struct {
	// Transport sends the request. If it makes a copy, that must share the Trailer map, which
	// Request.Clone does not.
	Transport http.RoundTripper
	// ModifyResponse, if set, sees each final response. Its error goes to ErrorHandler.
	ModifyResponse func(*http.Response) error
	// ErrorHandler responds to a failure before the response head. The default is an empty 502.
	ErrorHandler func(http.ResponseWriter, *http.Request, error)
	// ResponseEnded, if set, is called when a final response has been passed on as far as it will be, or an upgrade has
	// been accepted. The error is that of a Broken body. Exactly one of ResponseEnded and ErrorHandler is called.
	ResponseEnded func(*http.Request, End, error)
	// IdleTimeout ends an exchange without progress in either direction, with an error that wraps
	// os.ErrDeadlineExceeded. Zero is no limit.
	IdleTimeout time.Duration
	// SinceHeld, if set, returns how long ago Transport has last held a request back on purpose, or 0 while it does.
	// IdleTimeout counts only from then. It is called concurrently.
	SinceHeld func(*http.Request) time.Duration
	// HalfCloseTimeout applies to upgraded connections, as in Tunnel.
	HalfCloseTimeout time.Duration
	// Count, if set, is called concurrently with increments of body bytes and upgraded traffic.
	Count func(r *http.Request, sent, received int64)
}

var (
	errIdle = fmt.Errorf("no traffic within the idle timeout: %w", os.ErrDeadlineExceeded)
	longAgo = time.Unix(1, 0)
)

// ServeHTTP returns when the exchange or the upgraded connection ends, or r's context is cancelled.
// It panics with http.ErrAbortHandler if the response is cut off. It may hijack the connection, and
// then closes it before returning.
func (f *Forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	x := &exchange{Forwarder: f, w: w, r: r, control: http.NewResponseController(w)}
	x.idle = newIdleTimer(func() { cancel(errIdle) })
	if f.SinceHeld != nil {
		x.idle.holder = x
	}
	x.upload.exchange = x
	x.upload.complete.Store(r.ContentLength == 0)
	x.interim.exchange = x
	err := x.run(ctx)
	if err == nil {
		return
	}
	if x.interrupted {
		err = context.Cause(ctx) // not the I/O error that the interruption caused
	}
	if f.ErrorHandler != nil {
		f.ErrorHandler(w, r, err)
	} else {
		w.WriteHeader(http.StatusBadGateway)
	}
}

// exchange is one request and its response.
type exchange struct {
	*Forwarder
	w       http.ResponseWriter
	r       *http.Request
	control *http.ResponseController
	idle    *idleTimer
	upload  upload
	interim interim

	interrupted bool // by the idle timer or the request's context
}

func (x *exchange) sinceHeld() time.Duration { return x.SinceHeld(x.r) }

// isHTTP2 reports whether the exchange is one stream of the client's connection, and not all of it.
func (x *exchange) isHTTP2() bool { return x.r.ProtoAtLeast(2, 0) }

// run returns an error only if the response has not started.
func (x *exchange) run(ctx context.Context) error {
	stop := x.watch(ctx)
	defer func() {
		stop()
		x.upload.stop()
	}()

	out := x.r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got1xxResponse: x.interim.forward}))
	out.Header = requestHeader(x.r)
	out.Close = false
	out.Body = nil
	if x.r.ContentLength != 0 {
		out.Body = io.NopCloser(&x.upload)
	}
	res, err := x.Transport.RoundTrip(out)
	x.interim.stop()
	if err != nil {
		return err
	}
	if res.ProtoMajor == 2 && !x.upload.complete.Load() {
		res.Body = closeInBackground{res.Body}
	}
	defer res.Body.Close()

	if err := x.accept(res); err != nil {
		return err
	}
	if res.StatusCode == http.StatusSwitchingProtocols {
		return x.upgrade(ctx, res)
	}
	x.download(res)
	return nil
}

// watch runs the idle timer and interrupts I/O on the client's connection when ctx ends.
func (x *exchange) watch(ctx context.Context) (stop func()) {
	x.idle.limit(x.IdleTimeout)
	interrupted := make(chan struct{})
	prevent := context.AfterFunc(ctx, func() {
		defer close(interrupted)
		x.upload.interrupt()
		deadline := longAgo
		if x.isHTTP2() { // a past deadline resets the stream, even if no write is blocked
			deadline = time.Now().Add(lingerTime)
		}
		_ = x.control.SetWriteDeadline(deadline)
	})
	return func() {
		x.idle.stop()
		// Bound the remaining writes. The server clears the deadline after the response.
		timeout := x.IdleTimeout
		if !prevent() {
			<-interrupted
		}
		if ctx.Err() != nil {
			x.interrupted = true
			timeout = lingerTime
		}
		if timeout > 0 {
			_ = x.control.SetWriteDeadline(time.Now().Add(timeout))
		}
	}
}

// accept checks the head of the final response, and prepares it for the client.
func (x *exchange) accept(res *http.Response) error {
	const maxStatus = 999
	x.idle.touch()
	if res.ProtoMajor == 2 { // net/http checks neither the status nor the length in HTTP/2
		if res.StatusCode < http.StatusOK || res.StatusCode > maxStatus {
			return fmt.Errorf("malformed HTTP status code %03d", res.StatusCode)
		}
		if _, err := http1.Length(res.Header); err != nil {
			return err
		}
	}
	if res.StatusCode != http.StatusSwitchingProtocols {
		announceTrailer(res.Header, res.Trailer)
		adaptResponseHeader(res.Header, x.r)
	}
	if x.ModifyResponse == nil {
		return nil
	}
	return x.ModifyResponse(res)
}

// closeInBackground is the body of an early HTTP/2 response. Its Close waits for a blocked read of the
// upload, which is interrupted only after the response has been passed on.
type closeInBackground struct{ io.ReadCloser }

func (b closeInBackground) Close() error {
	go func() { _ = b.ReadCloser.Close() }()
	return nil
}

func (x *exchange) progress(sent, received int64) {
	if sent == 0 && received == 0 {
		return
	}
	x.idle.touch()
	if x.Count != nil {
		x.Count(x.r, sent, received)
	}
}
