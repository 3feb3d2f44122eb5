package relay

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

// maxUploadPause ends an upload that has stalled after its response. Some clients stop sending at that point, and
// wait for the response to end.
const maxUploadPause = 5 * time.Second

// SendFunc sends a request on one connection. It closes the request's body once it sends no more of it.
type SendFunc func(context.Context, *http.Request) (*http.Response, error)

// SendWhole calls send, and delays the end of the response until the request has been sent.
//
// A site may acknowledge or redirect a request before it reads the body. At the end of the response the connections
// on both sides would close, and the site would get part of the body while the client is told of success. After an
// error status, the client knows that its upload has failed.
func SendWhole(ctx context.Context, req *http.Request, send SendFunc) (*http.Response, error) {
	if req.ContentLength == 0 {
		return send(ctx, req)
	}
	// A client that has sent its body and has the response may leave, while the last piece is still on its way.
	sending, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	ignoreClient := context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })
	body := &watchedUpload{Reader: req.Body, progress: make(chan struct{}, 1), ended: make(chan struct{})}
	out := *req
	out.Body = body
	res, err := send(sending, &out)
	if err == nil && res.StatusCode >= http.StatusOK && res.StatusCode < http.StatusBadRequest {
		res.Body = &earlyResponse{ReadCloser: res.Body, upload: body, ignoreClient: ignoreClient}
	}
	return res, err
}

type watchedUpload struct {
	io.Reader
	progress chan struct{}
	ended    chan struct{}
	hasEnded atomic.Bool
}

func (u *watchedUpload) Read(p []byte) (int, error) {
	select {
	case u.progress <- struct{}{}:
	default:
	}
	return u.Reader.Read(p)
}

func (u *watchedUpload) Close() error {
	if already := u.hasEnded.Swap(true); !already {
		close(u.ended)
	}
	return nil
}

func (u *watchedUpload) wait() {
	for {
		select {
		case <-u.progress:
		case <-u.ended:
			return
		case <-time.After(maxUploadPause):
			return
		}
	}
}

// earlyResponse is the body of a response that may end before its request.
type earlyResponse struct {
	io.ReadCloser
	upload       *watchedUpload
	ignoreClient func() bool
}

func (b *earlyResponse) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if !errors.Is(err, io.EOF) || b.upload.hasEnded.Load() {
		return n, err
	}
	b.ignoreClient()
	if n > 0 {
		return n, nil // the client may want these bytes before it sends more
	}
	b.upload.wait()
	return 0, io.EOF
}
