// Package httpfault injects failures in front of a fake's HTTP handler, for the hooks of
// providertest.Lab.
package httpfault

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"sync"
)

// Injector passes requests to Next unless a fault is active. The newest fault wins.
type Injector struct {
	Next http.Handler

	mu     sync.Mutex
	faults []*http.HandlerFunc
}

// ServeHTTP implements http.Handler.
func (i *Injector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	handler := i.Next
	i.mu.Lock()
	if n := len(i.faults); n > 0 {
		handler = *i.faults[n-1]
	}
	i.mu.Unlock()
	handler.ServeHTTP(w, r)
}

// Intercept serves every request with handler, which may call Next, until restore is called.
func (i *Injector) Intercept(handler http.HandlerFunc) (restore func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.faults = append(i.faults, &handler)
	return func() {
		i.mu.Lock()
		defer i.mu.Unlock()
		i.faults = slices.DeleteFunc(i.faults, func(h *http.HandlerFunc) bool { return h == &handler })
	}
}

// Break closes the connection of every request without a response.
func (i *Injector) Break() (heal func()) {
	return i.Intercept(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
}

// Stall accepts requests without responding. Stalled requests never reach Next.
func (i *Injector) Stall() (release func()) {
	released := make(chan struct{})
	restore := i.Intercept(func(_ http.ResponseWriter, r *http.Request) {
		// The server notices that the client has gone only after the body is read.
		_, _ = io.Copy(io.Discard, r.Body)
		select {
		case <-released:
		case <-r.Context().Done():
		}
		panic(http.ErrAbortHandler)
	})
	return sync.OnceFunc(func() {
		restore()
		close(released)
	})
}

// Oversized responds with start, then size bytes of spaces, and then end. That makes a document of any size which is
// still valid, so a client fails only if it has a limit.
func Oversized(contentType, start string, size int, end string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		_, err := io.WriteString(w, start)
		spaces := bytes.Repeat([]byte(" "), 64<<10)
		for left := size; left > 0 && err == nil; left -= len(spaces) {
			_, err = w.Write(spaces[:min(left, len(spaces))])
		}
		_, _ = io.WriteString(w, end)
	}
}
