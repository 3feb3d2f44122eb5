package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"os"
	"slices"
	"time"
)

// Forwarder passes on requests for an absolute URL and their responses, without their hop-by-hop
// headers. It adds no header and logs nothing.
type Forwarder struct {
	// Transport is a *Transport or a wrapper around one. A wrapper that copies the request must
	// share its Trailer map, which Request.Clone does not.
	Transport http.RoundTripper
	// ModifyResponse, if set, sees each final response. Its error goes to ErrorHandler.
	ModifyResponse func(*http.Response) error
	// ErrorHandler responds to a failure before the response head. The default is an empty 502.
	ErrorHandler func(http.ResponseWriter, *http.Request, error)
	// IdleTimeout ends an exchange without progress in either direction, with an error that wraps
	// os.ErrDeadlineExceeded. Zero is no limit.
	IdleTimeout time.Duration
	// HalfCloseTimeout applies to upgraded connections, as in Tunnel.
	HalfCloseTimeout time.Duration
	// Count, if set, is called concurrently with increments of body bytes and upgraded traffic.
	Count func(r *http.Request, sent, received int64)
}

var (
	errIdle = fmt.Errorf("no traffic within the idle timeout: %w", os.ErrDeadlineExceeded)
	// errUpgraded stops ReverseProxy after the exchange has relayed an upgrade itself.
	errUpgraded = errors.New("connection upgraded")

	discardLog = log.New(io.Discard, "", 0)
	longAgo    = time.Unix(1, 0)
)

// ServeHTTP returns when the exchange or the upgraded connection ends, or r's context is cancelled.
// It panics with http.ErrAbortHandler if the response is cut off. It may hijack the connection, and
// then closes it before returning.
func (f *Forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	x := &exchange{Forwarder: f, w: w, r: r, control: http.NewResponseController(w), cancel: cancel}
	x.idle = newIdleTimer(func() { cancel(errIdle) })
	x.upload.exchange = x
	x.upload.complete.Store(r.ContentLength == 0)
	x.download = download{exchange: x, header: http.Header{}, body: w}
	err := x.run(ctx)
	if err == nil || errors.Is(err, errUpgraded) {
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
	w        http.ResponseWriter
	r        *http.Request
	control  *http.ResponseController
	cancel   context.CancelCauseFunc
	idle     *idleTimer
	upload   upload
	download download

	interrupted bool // by the idle timer or the request's context
}

// isHTTP2 reports whether the exchange is one stream of the client's connection, and not all of it.
func (x *exchange) isHTTP2() bool { return x.r.ProtoAtLeast(2, 0) }

// run returns an error only if the response has not started, or errUpgraded.
func (x *exchange) run(ctx context.Context) (err error) {
	_ = x.control.EnableFullDuplex()
	stop := x.watch(ctx)
	cut := true
	defer func() {
		stop()
		x.upload.stop()
		x.download.finish(cut)
	}()
	proxy := httputil.ReverseProxy{
		Rewrite:        restoreRequest,
		Transport:      x.Transport,
		ModifyResponse: func(res *http.Response) error { return x.accept(ctx, res) },
		ErrorHandler:   func(_ http.ResponseWriter, _ *http.Request, cause error) { err = cause },
		FlushInterval:  time.Millisecond, // lets a short response leave in one write
		BufferPool:     &buffers,
		ErrorLog:       discardLog,
	}
	if x.r.URL.Scheme == "https" {
		proxy.BufferPool = &recordBuffers
	}
	in := x.r.WithContext(ctx)
	in.Body = io.NopCloser(&x.upload)
	proxy.ServeHTTP(&x.download, in)
	cut = false
	return err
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
			x.interrupted, timeout = true, lingerTime
		}
		if timeout > 0 {
			_ = x.control.SetWriteDeadline(time.Now().Add(timeout))
		}
	}
}

// accept handles the head of the final response.
func (x *exchange) accept(ctx context.Context, res *http.Response) error {
	x.idle.touch()
	if res.StatusCode < http.StatusContinue {
		return fmt.Errorf("malformed HTTP status code %03d", res.StatusCode)
	}
	if res.ProtoMajor == 2 && !x.upload.complete.Load() {
		res.Body = closeInBackground{res.Body}
	}
	if len(slices.Compact(slices.Clone(res.Header["Content-Length"]))) > 1 { // net/http checks that only in HTTP/1
		return errors.New("the response has conflicting lengths")
	}
	if x.ModifyResponse != nil {
		if err := x.ModifyResponse(res); err != nil {
			return err
		}
	}
	if res.StatusCode == http.StatusSwitchingProtocols {
		return x.upgrade(ctx, res)
	}
	x.download.res = res
	return nil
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
