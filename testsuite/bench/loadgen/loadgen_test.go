package loadgen

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParseHeader(t *testing.T) {
	t.Parallel()
	status, length, err := parseHeader([]byte("HTTP/1.1 200 OK\r\nServer: x\r\ncontent-Length:  42\r\nETag: y"))
	require.NoError(t, err)
	require.Equal(t, []int{200, 42}, []int{status, length})
	status, length, err = parseHeader([]byte("HTTP/1.1 304 Not Modified\r\nETag: y"))
	require.NoError(t, err)
	require.Equal(t, []int{304, 0}, []int{status, length})
	for _, bad := range []string{"", "HTTP", "HTTP/1.1 abc", "HTTP/1.1 200 OK\r\nContent-Length: many"} {
		_, _, err := parseHeader([]byte(bad))
		require.Error(t, err, bad)
	}
}

func TestRun_CountsEveryResponse(t *testing.T) {
	t.Parallel()
	var served atomic.Int64
	const requests = 30
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var connections sync.Map
	var connected atomic.Int64
	body := strings.Repeat("x", 3*bufferSize)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, seen := connections.LoadOrStore(r.RemoteAddr, true); !seen {
			connected.Add(1)
		}
		if served.Add(1) >= requests && connected.Load() == 3 {
			stop()
		}
		w.Header().Set("Content-Length", "786432")
		w.WriteHeader(map[bool]int{true: 200, false: 500}[r.Header.Get("X-Right") == "yes"])
		_, _ = w.Write([]byte(body))
	}))
	t.Cleanup(s.Close)
	l := Load{
		Address: s.Listener.Addr().String(), Path: "/", Header: "X-Right: yes\r\n", WantStatus: 200, Connections: 3,
		Duration: time.Minute,
	}
	o, err := l.Run(ctx)
	require.NoError(t, err)
	require.Len(t, o.Latencies, int(served.Load()))
	require.GreaterOrEqual(t, len(o.Latencies), requests)
	require.GreaterOrEqual(t, o.Elapsed, slices.Max(o.Latencies), "the run spans every request")
	l.Header = ""
	_, err = l.Run(t.Context())
	require.ErrorContains(t, err, "got status 500, want 200")
	l.Duration = 0
	_, err = l.Run(t.Context())
	require.ErrorIs(t, err, context.DeadlineExceeded, "Duration limits the run")
}
