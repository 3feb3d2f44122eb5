package server_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
)

// brokenWriter simulates a disconnected client.
type brokenWriter struct {
	*httptest.ResponseRecorder
	writes int
}

func (w *brokenWriter) Write([]byte) (int, error) {
	w.writes++
	return 0, errors.New("broken pipe")
}

func TestErrors_NoSecondWriteAfterDisconnect(t *testing.T) {
	t.Parallel()
	s := newFixture(running("default", "a", "203.0.113.7"))
	w := &brokenWriter{ResponseRecorder: httptest.NewRecorder()}
	s.server.Handler().ServeHTTP(w,
		httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+proxyA, nil))
	require.Equal(t, 1, w.writes)
	require.Equal(t, 200, w.Code)
}

func TestErrors_AbortHandlerPropagates(t *testing.T) {
	t.Parallel()
	s := newFixture()
	s.fleet.panicValue = http.ErrAbortHandler
	require.PanicsWithValue(t, http.ErrAbortHandler, func() { s.do(t, "GET", proxyA, "") })
}

func TestErrors_OmitLongPath(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"/" + strings.Repeat("x", 499): "/" + strings.Repeat("x", 499),
		"/" + strings.Repeat("x", 500): "",
	} {
		var document openapi.Problem
		require.NoError(t, json.Unmarshal(newFixture().do(t, "GET", path, "").Body.Bytes(), &document))
		require.Equal(t, want, document.Instance)
	}
}

func TestErrors_RoutingErrorsSurviveCancellation(t *testing.T) {
	t.Parallel()
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	require.Equal(t, http.StatusNotFound, newFixture().doContext(cancelled, "GET", "/nowhere", "").Code)
	require.Equal(t, http.StatusMethodNotAllowed, newFixture().doContext(cancelled, "BREW", proxyA, "").Code)
}
