package gateway

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOpenTunnels_FailsOnAnyBadResponse(t *testing.T) {
	t.Parallel()
	reply := func(head string, bodyBytes int) func(net.Conn) {
		return func(conn net.Conn) {
			in := bufio.NewReader(conn)
			_, _ = http.ReadRequest(in)
			_, _ = io.WriteString(conn, head+"\r\n\r\n")
			_, _ = in.Discard(requestBytes)
			_, _ = conn.Write(chunk[:bodyBytes])
		}
	}
	for name, c := range map[string]struct {
		serve func(net.Conn)
		want  error
	}{
		"the stub": {serveUpstream, nil},
		"refused":  {reply("HTTP/1.1 502 Bad Gateway", idleBytes), errRefused},
		"short":    {reply("HTTP/1.1 200 OK", idleBytes-1), io.EOF},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			go func() { _ = accept(l, c.serve) }()
			bed := &testbed{address: l.Addr().String(), cleanups: []func() error{l.Close}}
			_, err = bed.openTunnels(t.Context(), clients+1)
			require.NoError(t, bed.close())
			require.ErrorIs(t, err, c.want)
		})
	}
}
