package load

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

func TestAHeadTellsTheStatusAndTheLength(t *testing.T) {
	t.Parallel()
	status, length, err := read([]byte("HTTP/1.1 200 OK\r\nServer: x\r\ncontent-Length:  42\r\nETag: y"))
	require.NoError(t, err)
	require.Equal(t, []int{200, 42}, []int{status, length})
	status, length, err = read([]byte("HTTP/1.1 304 Not Modified\r\nETag: y"))
	require.NoError(t, err)
	require.Equal(t, []int{304, 0}, []int{status, length})
	for _, bad := range []string{"", "HTTP", "HTTP/1.1 abc", "HTTP/1.1 200 OK\r\nContent-Length: many"} {
		_, _, err := read([]byte(bad))
		require.Error(t, err, bad)
	}
}

func TestEveryAnswerIsCounted(t *testing.T) {
	t.Parallel()
	var asked atomic.Int64
	const requests = 30
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var connections sync.Map
	var connected atomic.Int64
	body := strings.Repeat("x", 3*buffer)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, seen := connections.LoadOrStore(r.RemoteAddr, true); !seen {
			connected.Add(1)
		}
		if asked.Add(1) >= requests && connected.Load() == 3 {
			stop()
		}
		w.Header().Set("Content-Length", "786432")
		w.WriteHeader(map[bool]int{true: 200, false: 500}[r.Header.Get("X-Right") == "yes"])
		_, _ = w.Write([]byte(body))
	}))
	t.Cleanup(s.Close)
	l := Load{
		Address: s.Listener.Addr().String(), Path: "/", Header: "X-Right: yes\r\n", Want: 200, Connections: 3,
		For: time.Minute,
	}
	o, err := l.Run(ctx)
	require.NoError(t, err)
	require.Len(t, o.Times, int(asked.Load()))
	require.GreaterOrEqual(t, len(o.Times), requests)
	require.GreaterOrEqual(t, o.Took, slices.Max(o.Times), "the run spans every request")
	l.Header = ""
	_, err = l.Run(t.Context())
	require.ErrorContains(t, err, "it answered 500, and not 200")
	l.For = 0
	_, err = l.Run(t.Context())
	require.ErrorIs(t, err, context.DeadlineExceeded, "For limits the run")
}
