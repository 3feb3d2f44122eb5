package gateway

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// reaction is what a scripted HTTP/2 site does with a complete request.
type reaction func(f *http2.Framer, stream uint32)

func resets(code http2.ErrCode) reaction {
	return func(f *http2.Framer, stream uint32) { _ = f.WriteRSTStream(stream, code) }
}

// goesAway declares that no stream has been processed.
func goesAway(code http2.ErrCode) reaction {
	return func(f *http2.Framer, _ uint32) { _ = f.WriteGoAway(0, code, []byte("debug data")) }
}

func serves(status string, fields ...hpack.HeaderField) reaction {
	return func(f *http2.Framer, stream uint32) {
		var block bytes.Buffer
		encoder := hpack.NewEncoder(&block)
		for _, field := range append([]hpack.HeaderField{{Name: ":status", Value: status}}, fields...) {
			_ = encoder.WriteField(field)
		}
		_ = f.WriteHeaders(http2.HeadersFrameParam{
			StreamID: stream, BlockFragment: block.Bytes(), EndHeaders: true, EndStream: true,
		})
	}
}

// scriptedRequests records what a scripted site has received in HTTP/2.
type scriptedRequests struct {
	mu     sync.Mutex
	bodies []string
	times  []time.Time
}

// scriptHTTP2 makes the site react to each HTTP/2 request in turn, and repeat the last reaction. It serves HTTP/1.1
// as usual.
func (l *tlsLab) scriptHTTP2(script ...reaction) *scriptedRequests {
	const window = 16 << 20
	log := new(scriptedRequests)
	next := func(body string) reaction {
		log.mu.Lock()
		defer log.mu.Unlock()
		log.bodies = append(log.bodies, body)
		log.times = append(log.times, time.Now())
		return script[min(len(log.bodies), len(script))-1]
	}
	l.clientHTTP2 = true
	l.rawSite = func(c *tls.Conn) {
		_, _ = io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
		f := http2.NewFramer(c, c)
		_ = f.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
		_ = f.WriteWindowUpdate(0, window)
		var body strings.Builder
		for {
			frame, err := f.ReadFrame()
			if err != nil {
				return
			}
			if data, ok := frame.(*http2.DataFrame); ok {
				body.Write(data.Data())
			}
			if part, ok := frame.(interface{ StreamEnded() bool }); ok && part.StreamEnded() {
				next(body.String())(f, frame.Header().StreamID)
				body.Reset()
			}
		}
	}
	return log
}

var refusals = map[string]reaction{
	"REFUSED_STREAM":       resets(http2.ErrCodeRefusedStream),
	"GOAWAY":               goesAway(http2.ErrCodeNo),
	"GOAWAY with an error": goesAway(http2.ErrCodeInternal),
}

// numbered returns a text in which no part repeats.
func numbered(size int) string {
	var text strings.Builder
	for text.Len() < size {
		fmt.Fprint(&text, text.Len(), " ")
	}
	return text.String()[:size]
}

func TestResend_RepeatsAnUnprocessedPostInItsTurn(t *testing.T) {
	t.Parallel()
	for name, refusal := range refusals {
		for _, size := range []int{0, 5, 1 << 20} {
			t.Run(fmt.Sprint(name, " ", size), func(t *testing.T) {
				simulateSockets(t, func(t *testing.T, l *tlsLab) {
					l.useSites(`[{match: "*", rate: 1, concurrency: 1}]`)
					l.limitTokens(1)
					got := l.scriptHTTP2(serves("200"), refusal, refusal, serves("201"))
					l.start(l.exits("a", "b", "c")...)
					c := l.crawler("http://session-ann,tls-intercept:secret-one@")
					exit := c.get("/").header.Get("Proxy-Status")
					body := numbered(size)
					resp := c.post(body)
					require.Equal(t, http.StatusCreated, resp.status, resp.body)
					assert.Equal(t, exit, resp.header.Get("Proxy-Status"))
					assert.True(t, slices.Equal([]string{"", body, body, body}, got.bodies))
					assert.Equal(t, 3*time.Second, got.times[3].Sub(got.times[0]))
				})
			})
		}
	}
}

func TestResend_SiteThatKeepsRefusingGetsNoFlood(t *testing.T) {
	t.Parallel()
	for name, refusal := range refusals {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			for exits, want := range map[string]int{"a": 3, "a b c d e f": 5} {
				simulateSockets(t, func(t *testing.T, l *tlsLab) {
					got := l.scriptHTTP2(refusal)
					l.start(l.exits(strings.Fields(exits)...)...)
					c := l.crawler(intercepted)
					c.do(c.newRequest(method, "/", nil)).assertRefused(t, http.StatusBadGateway, "keeps refusing")
					assert.Len(t, got.bodies, want, name)
					assert.Empty(t, l.ejected())
				})
			}
		}
	}
}

func TestResend_NeverRepeatsAPostThatMayHaveBeenProcessed(t *testing.T) {
	t.Parallel()
	acceptsAndGoesAway := func(code http2.ErrCode) reaction {
		return func(f *http2.Framer, stream uint32) { _ = f.WriteGoAway(stream, code, nil) }
	}
	for i, failure := range []reaction{
		resets(http2.ErrCodeProtocol), resets(http2.ErrCodeInternal), resets(http2.ErrCodeCancel), resets(http2.ErrCodeNo),
		acceptsAndGoesAway(http2.ErrCodeNo), acceptsAndGoesAway(http2.ErrCodeHTTP11Required),
		serves("505"), serves("408"), serves("421"), serves("200", hpack.HeaderField{Name: "a", Value: "\x01"}),
	} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			// The first refusal must not make the second attempt repeatable.
			got := l.scriptHTTP2(resets(http2.ErrCodeRefusedStream), failure, serves("200"))
			l.start(l.exits("a", "b", "c")...)
			assert.NotEqual(t, http.StatusOK, l.crawler(intercepted).post("order").status, i)
			assert.Len(t, got.bodies, 2, i)
		})
	}
}

func TestResend_KeepsABoundedBody(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.opts.Limits.MaxConnections = 64 // a large buffer for the response, and one for the body
		refusal := resets(http2.ErrCodeRefusedStream)
		got := l.scriptHTTP2(refusal, refusal, serves("200"))
		l.start(l.exits("a", "b")...)
		c := l.crawler(intercepted)
		c.post(numbered(2<<20)).assertRefused(t, http.StatusServiceUnavailable, "send it again")
		assert.Len(t, got.bodies, 1)
		synctest.Wait()
		assert.Equal(t, http.StatusOK, c.post(numbered(1<<20)).status, "the buffer was given back")
	})
}

func TestResend_SurvivesTheLossOfItsExit(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		var exits []*testUpstream
		got := l.scriptHTTP2(func(f *http2.Framer, stream uint32) {
			l.setReachable(exits[0], false)
			l.setReachable(exits[1], false)
			l.stop()
			resets(http2.ErrCodeRefusedStream)(f, stream)
		}, serves("200"))
		exits = l.exits("a", "b", "c")
		l.start(exits...)
		assert.Contains(t, l.crawler(intercepted).post("order").header.Get("Proxy-Status"), `next-hop="default/c"`)
		assert.Equal(t, []string{"order", "order"}, got.bodies)
	})
}

func TestResend_ReplacesAReusedConnectionThatTheSiteRejects(t *testing.T) {
	for _, status := range []int{http.StatusRequestTimeout, http.StatusMisdirectedRequest} {
		eachVersion(t, func(t *testing.T, l *tlsLab) {
			var used sync.Map
			l.handler = func(w http.ResponseWriter, req *http.Request) {
				if _, again := used.LoadOrStore(req.RemoteAddr, true); again || req.URL.Path == "/always" {
					w.WriteHeader(status)
				}
			}
			l.start(l.exits("a")...)
			c := l.crawler(intercepted)
			c.countExits(3)
			assert.Equal(t, status, c.get("/always").status)
			assert.Equal(t, 4, l.siteConnections())
		})
	}
}
