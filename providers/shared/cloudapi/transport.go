package cloudapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const (
	maxResponseBytes = 16 << 20 // far above a page of instances
	maxErrorBytes    = 64 << 10 // a longer error is reported by its status alone
)

// Budget keeps a client within an API's rate limit. It must be safe for concurrent use.
type Budget interface {
	// Acquire returns nil once a request may be sent. It runs before the call timeout starts.
	Acquire(ctx context.Context) error
	// Observe reads the status and header of each response. It returns the error for a 429, and
	// otherwise nil.
	Observe(*http.Response) error
}

// Transport authenticates and bounds each request, and sends none that Budget refuses. It follows
// no redirect, and removes the token from error responses. All fields are required.
type Transport struct {
	TokenFile string        // read for every request, so that a rotated token applies at once
	Timeout   time.Duration // of one request, including its response's body
	Budget    Budget
	Next      http.RoundTripper
}

// RoundTrip implements http.RoundTripper. The response's Request, which SDKs quote in their errors,
// has no Authorization header and no body.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		defer r.Body.Close()
	}
	token, err := readToken(t.TokenFile)
	if err == nil {
		err = t.Budget.Acquire(r.Context())
	}
	if err != nil {
		return nil, notSentError{err}
	}
	response, err := t.send(r, token)
	if err != nil {
		return nil, err
	}
	response.Request = r.Clone(r.Context())
	response.Request.Header.Del("Authorization")
	response.Request.Body = nil
	response.Request.GetBody = nil
	return response, nil
}

// send returns a response whose body is in memory.
func (t *Transport) send(r *http.Request, token string) (*http.Response, error) {
	ctx, cancel := context.WithTimeout(r.Context(), t.Timeout)
	defer cancel()
	r = r.Clone(ctx)
	r.Header.Set("Authorization", "Bearer "+token)
	response, err := t.Next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	throttled := t.Budget.Observe(response)
	providerkit.LimitBody(response, maxResponseBytes)
	body, err := io.ReadAll(response.Body)
	switch status := response.StatusCode; {
	case throttled != nil:
		return nil, throttled
	case err != nil:
		return nil, err
	case status >= http.StatusBadRequest:
		body = bytes.ReplaceAll(body, []byte(token), []byte("[redacted]"))
		body = body[:min(len(body), maxErrorBytes)]
	case status >= http.StatusMultipleChoices:
		// Following a redirect would send the token to its target.
		return nil, fmt.Errorf("unexpected redirect with status %d; check the setting endpoint", status)
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}

type notSentError struct{ error }

func (e notSentError) Unwrap() error { return e.error }

// NotSent reports whether a Transport failed before it sent the request, because of the token file
// or Budget.Acquire. The request then had no effect.
func NotSent(err error) bool {
	_, ok := errors.AsType[notSentError](err)
	return ok
}
