//go:build tools

package page

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// front is a reverse proxy between the browser and the API server, which a test can make fail.
type front struct {
	*httptest.Server
	forward http.Handler
	fault   atomic.Pointer[http.HandlerFunc]
}

func newFront(t *testing.T, address string) *front {
	t.Helper()
	target, err := url.Parse(address)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	f := &front{forward: proxy}
	f.Server = httptest.NewServer(f)
	t.Cleanup(f.Close)
	return f
}

func (f *front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if fault := f.fault.Load(); fault != nil {
		fault.ServeHTTP(w, r)
		return
	}
	f.forward.ServeHTTP(w, r)
}

func (f *front) fail(fault http.HandlerFunc) { f.fault.Store(&fault) }

func (f *front) repair() { f.fault.Store(nil) }

func disconnect(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func foreignPage(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, "<h1>Another server</h1>")
	}
}
