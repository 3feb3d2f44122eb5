//go:build tools

package stockproxies

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
)

// plainGet sends a request with exactly the given header lines, and returns the response.
func plainGet(t *testing.T, proxy probe.Proxy, url, header string) (http.Header, string) {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(client)}}
	conn, err := dialer.DialContext(t.Context(), "tcp", proxy.Address)
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(timeout)))
	_, err = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: site\r\n%s\r\n", url, header)
	require.NoError(t, err)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.Header, string(body)
}

func TestPodSquid_RevealsNeitherItselfNorRequestHeaders(t *testing.T) {
	t.Parallel()
	proxy := startPodSquid(t, strings.Replace(podSquid(t), "acl denied_targets dst 127.0.0.0/8\n", "", 1))
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		_ = req.Header.Write(w)
	}))
	defer site.Close()
	for _, sent := range []string{"", "Cache-Control: no-cache\r\n", "Connection: keep-alive\r\n"} {
		_, received := plainGet(t, proxy, site.URL, sent)
		assert.Equal(t, sent, received)
	}

	site.Close()
	header, page := plainGet(t, proxy, site.URL, "Cookie: sentinel\r\nProxy-Authorization: Basic sentinel\r\n")
	assert.Contains(t, header.Get("X-Squid-Error"), "ERR_CONNECT_FAIL")
	assert.Equal(t, "squid", header.Get("Server"))
	assert.NotContains(t, page, "sentinel")
	assert.NotContains(t, page, "squid/")
}
