//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

const (
	// requestTimeout exceeds the API's own deadline.
	requestTimeout = 12 * time.Second
	retryInterval  = 300 * time.Millisecond
	maxPause       = 6 * time.Second
	firstPort      = 3128
	ports          = 100
)

// request is an HTTP request to an API or metrics port.
type request struct {
	Method, URL, Body, Key string
}

// send returns the response status and body. A status of 300 or above also returns an error.
func send(ctx context.Context, r request) (status int, text string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, r.Method, r.URL, strings.NewReader(r.Body))
	if err != nil {
		return 0, "", err
	}
	req.Header.Set("Content-Type", "application/json")
	if r.Key != "" {
		req.Header.Set("Idempotency-Key", r.Key)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %.300s", r.Method, r.URL, resp.Status, body)
	}
	return resp.StatusCode, string(body), err
}

// expectation is the state that a proxy must reach, given its accepted requests.
type expectation struct {
	Name    string
	Exists  bool
	Port    int
	Pending string // operation that has not been accepted, so its effect is unknown
}

// proxyClient sends the requests for one proxy in order.
type proxyClient struct {
	suite       *suite
	n           int
	random      *rand.Rand
	expectation expectation
	requests    int // counter for idempotency keys
}

func newProxyClient(s *suite, n int) *proxyClient {
	return &proxyClient{
		suite: s, n: n,
		random:      rand.New(rand.NewPCG(seed, uint64(n))), //nolint:gosec // runs must be reproducible
		expectation: expectation{Name: fmt.Sprintf("p%03d", n)},
	}
}

// churn creates, changes and deletes the proxy at least once and until killsDone is closed. It
// then creates it a final time.
func (c *proxyClient) churn(ctx context.Context, killsDone <-chan struct{}) error {
	c.randomPause(ctx)
	for done := false; !done; {
		for _, do := range []func(context.Context) error{c.create, c.change, c.remove} {
			if err := do(ctx); err != nil {
				return err
			}
			c.randomPause(ctx)
		}
		select {
		case <-killsDone:
			done = true
		default:
		}
	}
	return c.create(ctx)
}

func (c *proxyClient) randomPause(ctx context.Context) {
	select {
	case <-time.After(time.Duration(c.random.Int64N(int64(maxPause)))):
	case <-ctx.Done():
	}
}

func (c *proxyClient) create(ctx context.Context) error { return c.put(ctx, "create") }
func (c *proxyClient) change(ctx context.Context) error { return c.put(ctx, "change") }

func (c *proxyClient) put(ctx context.Context, op string) error {
	port := firstPort + c.random.IntN(ports)
	for port == c.expectation.Port {
		port = firstPort + c.random.IntN(ports)
	}
	return c.putPort(ctx, op, port)
}

func (c *proxyClient) changeAfterPause(ctx context.Context) error {
	c.randomPause(ctx)
	return c.change(ctx)
}

// reapply sends the current spec again.
func (c *proxyClient) reapply(ctx context.Context) error {
	return c.putPort(ctx, "repeat", c.expectation.Port)
}

func (c *proxyClient) putPort(ctx context.Context, op string, port int) error {
	body := fmt.Sprintf(`{"spec": {"provider": %q, "port": %d, "placement": {"region": "us-central1"}}}`,
		providerName, port)
	if err := c.sendUntilAccepted(ctx, op, http.MethodPut, body, http.StatusOK, http.StatusCreated); err != nil {
		return err
	}
	c.expectation.Exists, c.expectation.Port = true, port
	return nil
}

func (c *proxyClient) remove(ctx context.Context) error {
	err := c.sendUntilAccepted(ctx, "delete", http.MethodDelete, "", http.StatusAccepted, http.StatusNoContent)
	if err != nil {
		return err
	}
	c.expectation.Exists = false
	return nil
}

// sendUntilAccepted retries a request, alternating between the APIs. A request that is never
// accepted stays in the expectation as Pending.
func (c *proxyClient) sendUntilAccepted(ctx context.Context, op, method, body string, accepted ...int) error {
	c.requests++
	key, start := fmt.Sprintf("%s-%d", c.expectation.Name, c.requests), time.Now()
	c.expectation.Pending = op
	for attempt := 0; ; attempt++ {
		status, _, err := send(ctx, request{
			URL:    "http://" + apiHost((c.n+attempt)%replicas) + ":8080/v1/namespaces/default/proxies/" + c.expectation.Name,
			Method: method, Body: body, Key: key,
		})
		// A 404 on a retried delete means that an earlier response was lost.
		if slices.Contains(accepted, status) || op == "delete" && attempt > 0 && status == http.StatusNotFound {
			c.expectation.Pending = ""
			c.suite.accept(op, time.Since(start))
			return nil
		}
		if isPermanent(status) || time.Since(start) > acceptTimeout {
			return fmt.Errorf("%s of %s was not accepted within %s: %w", op, c.expectation.Name,
				time.Since(start).Round(time.Second), err)
		}
		if err := sleep.For(ctx, retryInterval); err != nil {
			return err
		}
	}
}

// isPermanent reports whether retrying is pointless. A conflict is temporary, because the
// previous proxy of that name is still being deleted.
func isPermanent(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusConflict, http.StatusTooManyRequests:
		return false
	default:
		return status >= http.StatusBadRequest && status < http.StatusInternalServerError
	}
}
