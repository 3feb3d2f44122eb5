package server_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// newBenchServer returns a refreshed server with n proxies.
func newBenchServer(b *testing.B, n int) (s *server.Server, load func()) {
	b.Helper()
	proxies := make([]v1.Proxy, n)
	for i := range proxies {
		ip := fmt.Sprintf("10.0.%d.%d", i>>8, i&255)
		proxies[i] = running([]string{"default", "crawl"}[i%2], fmt.Sprintf("p%05d", i), ip)
	}
	s = server.New(newFleet(proxies...), server.Options{Clock: newClock()}) // a stopped clock keeps the list fresh
	load = func() { s.Refresh(b.Context()) }
	load()
	return s, load
}

type discardWriter struct {
	header http.Header
	status int
}

func (s *discardWriter) Header() http.Header         { return s.header }
func (s *discardWriter) WriteHeader(status int)      { s.status = status }
func (s *discardWriter) Write(p []byte) (int, error) { return len(p), nil }

// BenchmarkDiscovery measures the handler and middleware, without the network.
func BenchmarkDiscovery(b *testing.B) {
	s, _ := newBenchServer(b, 1000)
	handler := s.Handler()
	for _, query := range []string{"", "?format=txt", "?namespace=crawl", "?format=txt&labels=team%3Dcrawlers&limit=10"} {
		for _, conditional := range []bool{false, true} {
			r := httptest.NewRequestWithContext(b.Context(), http.MethodGet, "http://127.0.0.1/v1/discovery"+query, nil)
			want := http.StatusOK
			if conditional {
				first := httptest.NewRecorder()
				handler.ServeHTTP(first, r)
				r.Header.Set("If-None-Match", first.Header().Get("ETag"))
				want = http.StatusNotModified
			}
			b.Run(fmt.Sprintf("%d%s", want, query), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					resp := &discardWriter{header: http.Header{}}
					handler.ServeHTTP(resp, r)
					require.Equal(b, want, resp.status)
				}
			})
		}
	}
}

// BenchmarkSnapshot measures a refresh and the rendering of two formats, without Temporal.
func BenchmarkSnapshot(b *testing.B) {
	for _, n := range []int{100, 1000, 10_000} {
		s, load := newBenchServer(b, n)
		handler := s.Handler()
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				load()
				for _, query := range []string{"", "?format=txt"} {
					r := httptest.NewRequestWithContext(b.Context(), http.MethodGet, "http://127.0.0.1/v1/discovery"+query, nil)
					resp := &discardWriter{header: http.Header{}}
					handler.ServeHTTP(resp, r)
					require.Equal(b, http.StatusOK, resp.status)
				}
			}
		})
	}
}
