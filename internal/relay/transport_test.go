package relay

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTransport_ResendsOnlyIfAReusedConnectionDidNotTakeTheRequest(t *testing.T) {
	for name, c := range map[string]struct {
		method, response string
		sends, conns     int32
	}{
		"served":    {http.MethodGet, "HTTP/1.1 200 OK\r\n\r\n", 1, 1},
		"closed":    {http.MethodGet, "", 2, 2},
		"408":       {http.MethodGet, "HTTP/1.1 408 Request Timeout\r\n\r\n", 2, 2},
		"malformed": {http.MethodGet, "nonsense\r\n\r\n", 1, 1},
		"POST":      {http.MethodPost, "", 1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			var sends, conns atomic.Int32
			site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/first" {
					return
				}
				sends.Add(1)
				if conn, _, err := Hijack(w); err == nil {
					_, _ = io.WriteString(conn, c.response)
					_ = conn.Close()
				}
			}))
			defer site.Close()
			transport := &Transport{Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
				conns.Add(1)
				return new(net.Dialer).DialContext(ctx, network, addr)
			}}
			first, cancel := context.WithCancel(t.Context())
			res, err := transport.RoundTrip(httptest.NewRequestWithContext(first, http.MethodGet, site.URL+"/first", nil))
			require.NoError(t, err)
			require.NoError(t, drain(res.Body))
			cancel() // must not affect the connection any more

			if res, err := transport.RoundTrip(httptest.NewRequest(c.method, site.URL+"/second", nil)); err == nil {
				require.NoError(t, res.Body.Close())
			}
			require.Equal(t, c.sends, sends.Load())
			require.Equal(t, c.conns, conns.Load())
		})
	}
}
