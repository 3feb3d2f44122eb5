package gateway

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/egressfleet/egressfleet/internal/relay"
)

func TestVersions_FallsBackToHTTP1(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		method string
		demand reaction
	}{
		"reset":         {http.MethodPost, resets(http2.ErrCodeHTTP11Required)},
		"GOAWAY":        {http.MethodPost, goesAway(http2.ErrCodeHTTP11Required)},
		"505":           {http.MethodGet, serves("505")},
		"untidy header": {http.MethodGet, serves("200", hpack.HeaderField{Name: "set-cookie", Value: "a=\x01"})},
	} {
		t.Run(name, func(t *testing.T) {
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				l.limitTokens(0)
				inHTTP2 := l.scriptHTTP2(c.demand)
				l.start(l.exits("a")...)
				send := func(token string) {
					client := l.crawler("http://tls-intercept:secret-" + token + "@")
					body := map[string]string{http.MethodPost: "order"}[c.method]
					got := client.do(client.newRequest(c.method, "/", strings.NewReader(body)))
					require.Equal(t, body, got.body)
					require.Equal(t, "a", got.exit)
				}
				send("one")
				send("one")
				assert.Len(t, inHTTP2.bodies, 1, "the demand is remembered")
				send("two")
				assert.Len(t, inHTTP2.bodies, 2, "but not for another token")
				advance(10 * time.Minute)
				send("one")
				assert.Len(t, inHTTP2.bodies, 3, "and not for ever")
			})
		})
	}
}

func TestVersions_FallsBackToHTTP2WithoutItsEarlyHints(t *testing.T) {
	t.Parallel()
	// A server that lists only HTTP/2 selects no protocol for other clients.
	selectsNothing := func(l *tlsLab) {
		l.siteTLS.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			certificate, err := l.publicCA.Certificate(site)
			return &tls.Config{NextProtos: []string{"h2"}, Certificates: []tls.Certificate{*certificate}}, err
		}
	}
	for name, c := range map[string]struct {
		configure func(*tlsLab)
		refusal   string
	}{
		"alert":    {(*tlsLab).requireHTTP2, ""},
		"hang-up":  {selectsNothing, ""},
		"SETTINGS": {selectsNothing, "\x00\x00\x00\x04\x00\x00\x00\x00\x00"},
		"505":      {func(*tlsLab) {}, "HTTP/1.1 505 No\r\n\r\n"},
		"426":      {func(*tlsLab) {}, "HTTP/1.1 426 No\r\nUpgrade: HTTP/2.0\r\n\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				l.siteHTTP2 = true
				c.configure(l)
				l.handler = func(w http.ResponseWriter, req *http.Request) {
					if conn, _, err := relay.Hijack(w); err == nil {
						_, _ = io.WriteString(conn, c.refusal)
						_ = conn.Close()
						return
					}
					w.WriteHeader(http.StatusEarlyHints)
					fmt.Fprint(w, "\n", req.URL.Path)
				}
				l.start(l.exits("a")...)
				client := l.rawTLS(site+":443", site)
				for i, field := range []string{"A: 1", "X(y): 1", "A: \x01"} {
					path := fmt.Sprint("/", i)
					assert.Equal(t, path, client.roundTrip("GET "+path+" HTTP/1.1\r\nHost: "+site+"\r\n"+field+"\r\n\r\n").body)
				}
				assert.Equal(t, 2, l.siteConnections())
			})
		})
	}
}

func TestVersions_StatusThatNoVersionAvoidsReachesTheClient(t *testing.T) {
	eachVersion(t, func(t *testing.T, l *tlsLab) {
		var refused atomic.Int32
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path == "/broken" {
				refused.Add(1)
				w.WriteHeader(http.StatusHTTPVersionNotSupported)
			}
			fmt.Fprint(w, req.ProtoMajor == 2)
		}
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		assert.Equal(t, http.StatusHTTPVersionNotSupported, c.get("/broken").status)
		assert.Equal(t, l.clientHTTP2 && !l.siteHTTP2, refused.Load() == 1)
		assert.LessOrEqual(t, refused.Load(), int32(2))
		assert.Equal(t, fmt.Sprint(l.clientHTTP2 && l.siteHTTP2), c.get("/").body)
	})
}

func TestVersions_HTTP2PathCannotForgeARequestLine(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.clientHTTP2 = true
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		c.get("/?a HTTP/1.0").assertRefused(t, http.StatusBadRequest, "has a space")
		assert.Zero(t, l.siteConnections())
	})
}

func TestVersions_HTTP2ResponseWithoutABodyMayHaveALength(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.requireHTTP2()
		l.scriptHTTP2(serves("304", hpack.HeaderField{Name: "content-length", Value: "99"}))
		l.start(l.exits("a")...)
		c := l.rawTLS(site+":443", site)
		for range 2 { // a response that counted as cut off would close the connection
			assert.Equal(t, http.StatusNotModified, c.roundTrip("GET / HTTP/1.1\r\nHost: "+site+"\r\n\r\n").status)
		}
	})
}

func TestVersions_ReturnsToHTTP2IfTheSiteRefusesHTTP1(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.requireHTTP2()
		l.scriptHTTP2(resets(http2.ErrCodeProtocol), serves("200"))
		l.start(l.exits("a", "b", "c")...)
		got := l.crawler(intercepted).get("/")
		assert.Equal(t, http.StatusOK, got.status, got.body)
	})
}

func TestVersions_SiteThatFailsInBothGetsNoFlood(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.requireHTTP2()
		l.scriptHTTP2(resets(http2.ErrCodeProtocol))
		l.start(l.exits("a", "b", "c", "d", "e", "f")...)
		l.crawler(intercepted).get("/").assertRefused(t, http.StatusBadGateway, "no valid response")
		assert.Equal(t, 5, l.siteConnections())
	})
}
