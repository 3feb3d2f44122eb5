//go:build linux

package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
)

func TestIsOverloaded(t *testing.T) {
	t.Parallel()
	respondWith := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
	}
	for name, row := range map[string]struct {
		handler      http.HandlerFunc
		timeout      time.Duration
		isOverloaded bool
	}{
		"stale list": {respondWith(http.StatusServiceUnavailable), time.Minute, true},
		"timeout": {
			func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, 10 * time.Millisecond, true,
		},
		"internal error": {respondWith(http.StatusInternalServerError), time.Minute, false},
		"aborted response": {
			func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, time.Minute, false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			api := httptest.NewServer(row.handler)
			t.Cleanup(api.Close)
			ctx, cancel := context.WithTimeout(t.Context(), row.timeout)
			defer cancel()
			_, err := workerproc.Send(ctx, http.MethodGet, api.URL, "")
			require.Error(t, err)
			require.Equal(t, row.isOverloaded, isOverloaded(err), err)
		})
	}
	require.False(t, isOverloaded(errors.New("connection refused")))
}
