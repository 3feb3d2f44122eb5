// Package apiretry repeats API requests as docs/reference/api.md tells clients to. On a busy
// machine any request can get a 503, which is no failure of the test that sent it.
package apiretry

import (
	"crypto/rand"
	"net/http"
	"strconv"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

const idempotencyKey = "Idempotency-Key"

// Client repeats a request that gets a 429 or 503 with Retry-After. It does not repeat one after a
// network error, which on loopback means that the server is down.
type Client struct {
	HTTP *http.Client
	// Limit is how long after the first attempt another may start. Zero means no retries.
	Limit time.Duration
}

// Do sends req, whose body must be replayable, and returns the last response.
//
// A write may have taken effect despite a 503, and the caller still gets the status of a first
// success. For PUT and POST an Idempotency-Key sees to that. DELETE has none; see asDeleted.
func (c Client) Do(req *http.Request) (*http.Response, error) {
	req = withKey(req)
	deadline := time.Now().Add(c.Limit)
	for mayBeDeleted := false; ; {
		res, err := c.HTTP.Do(req) //nolint:gosec // the test's own server
		if err != nil {
			return nil, err
		}
		if mayBeDeleted && res.StatusCode == http.StatusNotFound {
			return asDeleted(res), nil
		}
		delay, ok := retryAfter(res)
		if !ok || delay >= time.Until(deadline) {
			return res, nil
		}
		if req.Method == http.MethodDelete && res.StatusCode == http.StatusServiceUnavailable {
			mayBeDeleted = true
		}
		_ = res.Body.Close()
		if req, err = rewindAfter(req, delay); err != nil {
			return nil, err
		}
	}
}

// withKey returns a copy of req with a new Idempotency-Key, if it takes one and has none.
func withKey(req *http.Request) *http.Request {
	req = req.Clone(req.Context())
	takesKey := req.Method == http.MethodPut || req.Method == http.MethodPost
	if takesKey && req.Header.Get(idempotencyKey) == "" {
		req.Header.Set(idempotencyKey, rand.Text())
	}
	return req
}

// retryAfter returns the delay that a response asks for, and false if the response is final.
func retryAfter(res *http.Response) (time.Duration, bool) {
	temporary := res.StatusCode == http.StatusTooManyRequests || res.StatusCode == http.StatusServiceUnavailable
	seconds, err := strconv.Atoi(res.Header.Get("Retry-After"))
	return time.Duration(seconds) * time.Second, temporary && err == nil
}

// rewindAfter waits for delay and returns a copy of req with an unread body.
func rewindAfter(req *http.Request, delay time.Duration) (next *http.Request, err error) {
	if err := sleep.For(req.Context(), delay); err != nil {
		return nil, err
	}
	next = req.Clone(req.Context())
	if req.GetBody != nil {
		next.Body, err = req.GetBody()
	}
	return next, err
}

// asDeleted turns the 404 of a repeated DELETE, which means that an earlier attempt succeeded, into
// the status that this attempt would have had. The body is empty.
func asDeleted(res *http.Response) *http.Response {
	_ = res.Body.Close()
	status := http.StatusAccepted
	if res.Request.URL.Query().Has("wait") {
		status = http.StatusNoContent
	}
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: http.NoBody, Request: res.Request}
}
