package gateway

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEarlyResponse_LetsTheUploadFinish(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusOK, http.StatusNoContent, http.StatusSeeOther} {
		for _, sent := range []string{"order", "or"} {
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				received := make(chan string, 1)
				l.plainSite = func(_ *testUpstream, c net.Conn, req *http.Request) {
					assert.False(t, req.Close, "some servers would close at once")
					fmt.Fprintf(c, "HTTP/1.1 %d Early\r\nContent-Length: 0\r\n\r\n", status)
					body, _ := io.ReadAll(req.Body)
					received <- string(body)
				}
				l.start(l.exits("a")...)
				c := l.client()
				c.send("POST http://" + site + "/ HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n")
				got, err := http.ReadResponse(c.reader, nil)
				require.NoError(t, err)
				require.Equal(t, status, got.StatusCode)
				require.False(t, got.Close, "curl would stop sending")
				for _, letter := range sent {
					advance(3 * time.Second)
					fmt.Fprintf(c, "%c", letter)
				}
				if sent == "order" {
					require.NoError(t, c.Close())
				}
				advance(10 * time.Second)
				assert.Zero(t, l.underWay())
				assert.Equal(t, sent, <-received)
			})
		}
	}
}
