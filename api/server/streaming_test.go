package server_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
)

// countingWriter records the total and the largest write.
type countingWriter struct {
	header         http.Header
	total, largest int
}

func (w *countingWriter) Header() http.Header { return w.header }
func (w *countingWriter) WriteHeader(int)     {}

func (w *countingWriter) Write(p []byte) (int, error) {
	w.total, w.largest = w.total+len(p), max(w.largest, len(p))
	return len(p), nil
}

func (s *fixture) measure(t *testing.T, target string) *countingWriter {
	t.Helper()
	w := &countingWriter{header: http.Header{}}
	s.server.Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "http://127.0.0.1"+target, nil))
	return w
}

func TestList_StreamsItems(t *testing.T) {
	t.Parallel()
	s := newFixture(largeFleet()...)
	for _, target := range []string{"/v1/proxies", "/v1/namespaces/default/proxies", "/v1/proxies?limit=1000"} {
		w := s.measure(t, target)
		require.Greater(t, w.total, 100<<10, target)
		require.Less(t, w.largest, w.total/100, "%s: largest write, of %d bytes in total", target, w.total)
	}
}

func TestList_MatchesEncodingJSON(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		fleet  int
		target string
	}{
		"none": {0, "/v1/proxies"}, "one": {1, "/v1/proxies"}, "several": {3, "/v1/proxies"},
		"a page that is not the last": {3, "/v1/proxies?limit=2"}, "a page of one": {3, "/v1/proxies?limit=1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := newFixture(largeFleet()[:row.fleet]...).do(t, "GET", row.target, "").Body.String()
			var list openapi.ProxyList
			require.NoError(t, json.Unmarshal([]byte(got), &list))
			var want strings.Builder
			require.NoError(t, json.NewEncoder(&want).Encode(list))
			require.Equal(t, want.String(), got)
		})
	}
}

// Not parallel, because it measures the allocations of the whole process.
func TestDiscovery_ReadersShareDocument(t *testing.T) {
	const readers = 100
	s := newLoadedFixture(t, largeFleet()...)
	for _, format := range []string{"json", "txt"} {
		target := "/v1/discovery?format=" + format
		size := s.measure(t, target).total // fills the cache
		require.Greater(t, size, 20<<10, target)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range readers {
			require.Equal(t, size, s.measure(t, target).total)
		}
		runtime.ReadMemStats(&after)
		require.Less(t, (after.TotalAlloc-before.TotalAlloc)/readers, uint64(size)/2,
			"%s: allocation per reader of a %d-byte document", target, size)
	}
}
