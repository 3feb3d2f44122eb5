package h1client

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

const page = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\npage"

// connect returns a connection whose server answers one request, and that server's end.
func connect(t *testing.T, response string) (*Conn, net.Conn) {
	near, far := net.Pipe()
	t.Cleanup(func() { _ = far.Close() })
	go respond(far, response)
	return NewConn(near), far
}

func respond(server net.Conn, response string) {
	_, _ = http.ReadRequest(bufio.NewReader(server))
	_, _ = io.WriteString(server, response)
}

func get(ctx context.Context, t *testing.T, c *Conn, connection ...string) io.ReadCloser {
	req := httptest.NewRequest(http.MethodGet, "/", nil)
	req.Header["Connection"] = connection
	res, err := c.Send(ctx, req, "/")
	require.NoError(t, err)
	return res.Body
}

func TestConn_IsReusedOnlyWhereTheNextResponseIsSureToBegin(t *testing.T) {
	for name, c := range map[string]struct {
		connection, response, later string
		reusable                    bool
	}{
		"tidy":          {response: page, reusable: true},
		"after hints":   {response: "HTTP/1.1 103 Early Hints\r\n\r\n" + page, reusable: true},
		"surplus":       {response: page + page},
		"late surplus":  {response: page, later: page},
		"client closes": {response: page, connection: "close"},
		"repaired":      {response: "HTTP/1.1 200 OK\r\nContent-Length: 4, 4\r\n\r\npage"},
	} {
		synctest.Test(t, func(t *testing.T) {
			conn, server := connect(t, c.response)
			ctx, cancel := context.WithCancel(t.Context())
			body := get(ctx, t, conn, c.connection)
			require.NoError(t, iotest.TestReader(body, []byte("page")), name)
			cancel()
			require.NoError(t, body.Close())
			_, _ = io.WriteString(server, c.later)
			synctest.Wait()
			require.Equal(t, c.reusable, conn.Err() == nil, name)
			if c.reusable {
				go respond(server, page)
				require.NoError(t, iotest.TestReader(get(t.Context(), t, conn), []byte("page")), name)
			}
		})
	}
}

func TestConn_ClosesWithAnUnreadResponse(t *testing.T) {
	conn, _ := connect(t, strings.TrimSuffix(page, "page"))
	require.NoError(t, get(t.Context(), t, conn).Close())
	require.Error(t, conn.Err())
}

func TestConn_CancelledResponseWithoutALengthIsNotComplete(t *testing.T) {
	conn, _ := connect(t, "HTTP/1.1 200 OK\r\n\r\nhalf")
	ctx, cancel := context.WithCancel(t.Context())
	body := get(ctx, t, conn)
	cancel()
	_, err := io.ReadAll(body)
	require.ErrorIs(t, err, context.Canceled)
}

func TestConn_WithholdsABodyThatTheServerRefusesInAdvance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, _ := connect(t, "HTTP/1.1 413 Too Large\r\nContent-Length: 4\r\n\r\npage")
		body := strings.NewReader("order")
		req := httptest.NewRequest(http.MethodPost, "/", body)
		req.Header.Set("Expect", "100-continue")
		res, err := conn.Send(t.Context(), req, "/")
		require.NoError(t, err)
		defer res.Body.Close()
		synctest.Wait()
		require.Equal(t, len("order"), body.Len(), "the body must stay unread")
	})
}
