package gateway

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// fetchAll sends n requests at once, and counts their statuses. A failed request has status 0.
func (c crawler) fetchAll(n int, path string) (wait func() map[int]int) {
	statuses := make(chan int, n)
	for range n {
		go func() { statuses <- job{method: http.MethodGet, host: site, patience: time.Hour}.fetch(c, path) }()
	}
	synctest.Wait()
	return func() map[int]int {
		counts := map[int]int{}
		for range n {
			counts[<-statuses]++
		}
		return counts
	}
}

// logArrivals makes the site log its requests, and take as long as a path such as "/2s" says.
func (l *tlsLab) logArrivals() *crawledSites {
	sites := new(crawledSites)
	l.handler = sites.ServeHTTP
	return sites
}

// http2Crawler returns a client of a token, with one open intercepted connection.
func (l *tlsLab) http2Crawler(token string) crawler {
	l.clientHTTP2 = true
	c := l.crawler("http://tls-intercept:secret-" + token + "@")
	require.Equal(l.t, http.StatusOK, c.get("/").status)
	synctest.Wait()
	return c
}

func TestStreams_WaitWithinEachLimit(t *testing.T) {
	t.Parallel()
	for _, limits := range []struct{ token, gateway, want int }{{4, 1000, 4}, {0, 4, 4}, {0, 100, 26}} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.limitTokens(limits.token)
			l.opts.Limits.MaxConnections = limits.gateway
			sites := l.logArrivals()
			a := l.exits("a")[0]
			l.start(a)
			wait := l.http2Crawler("one").fetchAll(60, "/1s")
			assert.EqualValues(t, limits.want, a.open.Load())
			assert.Equal(t, "a", answered(t, l.send(protocolHTTP, tokenTwo)).exit)
			assert.Equal(t, map[int]int{200: 60}, wait())
			assert.Equal(t, limits.want, peak(sites.at(site)))
		})
	}
}

func TestStreams_EveryConnectionMakesProgress(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.limitTokens(2)
		l.logArrivals()
		l.start(l.exits("a")...)
		slow, quick := l.http2Crawler("one"), l.http2Crawler("one")
		wait := slow.fetchAll(3, "/2m")
		assert.Equal(t, map[int]int{200: 10}, quick.fetchAll(10, "/1s")())
		assert.Equal(t, map[int]int{200: 2, 429: 1}, wait())
	})
}

func TestStreams_FreePlaceGoesToTheTokenWithFewest(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.limitTokens(0)
		l.opts.Limits.MaxConnections = 4
		l.logArrivals()
		l.start(l.exits("a")...)
		greedy, modest := l.http2Crawler("one"), l.http2Crawler("two")
		defer modest.fetchAll(1, "/2m")()
		defer greedy.fetchAll(2, "/2m")()
		defer greedy.fetchAll(1, "/1s")() // frees the place
		defer greedy.fetchAll(1, "/2m")() // has waited for it longest
		assert.Equal(t, map[int]int{200: 1}, modest.fetchAll(1, "/1s")())
	})
}

func TestStreams_QueueIsBoundedAndRevoked(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		rewrite := l.limitTokens(0)
		l.opts.Limits.MaxConnections = 2
		l.logArrivals()
		a := l.exits("a")[0]
		l.start(a)
		first, second := l.http2Crawler("one"), l.http2Crawler("one")
		first.fetchAll(90, "/2m")
		wait := second.fetchAll(90, "/2m")
		rewrite("two: scopes: [gateway]")
		advance(5 * time.Second)
		const running, queued = 3, 100
		assert.Equal(t, 180-running-queued, wait()[429])
		assert.Zero(t, l.connections())
		assert.Zero(t, l.underWay())
		assert.Zero(t, a.open.Load())
	})
}

func TestIdleConnections_DoNotFillAnExit(t *testing.T) {
	t.Parallel()
	for _, listed := range []bool{false, true} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.siteHTTP2 = listed
			l.clientHTTP2 = listed
			a := l.exits("a")[0]
			if listed {
				l.useList(logins(a, 10)...)
			}
			l.start(a)
			c := l.crawler(intercepted)
			for i := range 20 {
				j := job{method: http.MethodGet, host: fmt.Sprint("host", i, ".invalid"), patience: time.Minute}
				require.Equal(t, http.StatusOK, j.fetch(c, "/"))
				synctest.Wait()
				c.CloseIdleConnections()
				synctest.Wait()
				require.EqualValues(t, 1, a.open.Load())
			}
			advance(time.Second)
			assert.Zero(t, a.open.Load(), "the client has no connection left")
		})
	}
}

func TestIdleConnections_AreReusedWithinMaxConnections(t *testing.T) {
	t.Parallel()
	for limit, wantOpen := range map[int]int32{2: 2, 10: 4} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.opts.Limits.MaxConnections = limit
			exits := l.exits("a", "b", "c", "d")
			l.start(exits...)
			open := func() (n int32) {
				for _, u := range exits {
					n += u.open.Load()
				}
				return n
			}
			l.crawler(intercepted).countExits(12)
			advance(10 * time.Second)
			assert.Equal(t, wantOpen, open())
			assert.Equal(t, limit == 10, l.siteConnections() == len(exits))
			advance(30 * time.Second)
			assert.Zero(t, open())
		})
	}
}

func TestBuffers_OnlySomeUnreadResponsesGetALargeWindow(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		const streams, large = 20, 2
		l.opts.Limits.MaxConnections = 32 * large
		l.siteHTTP2 = true
		var sent atomic.Int64
		l.handler = func(w http.ResponseWriter, _ *http.Request) {
			for range 256 { // twice a large window
				n, err := w.Write(make([]byte, 8<<10))
				if err != nil {
					return
				}
				sent.Add(int64(n))
			}
		}
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		// The transport is called directly, so that nothing reads the responses.
		to := upstream.Route{Proxy: l.balancer.Candidates()[0].Proxy, TLSName: site, ClientVersion: upstream.HTTP2}
		to.Target = target.Target{Host: site, Port: 443}
		for range 2 { // the windows are given back
			sent.Store(0)
			var bodies []io.Closer
			for range streams {
				resp, err := l.transport.Send(t.Context(), c.newRequest(http.MethodGet, "/", nil), to)
				require.NoError(t, err)
				bodies = append(bodies, resp.Body)
			}
			synctest.Wait()
			const windows = large<<20 + (streams-large)*64<<10
			assert.EqualValues(t, windows, sent.Load())
			for _, body := range bodies {
				require.NoError(t, body.Close())
			}
			synctest.Wait()
		}
	})
}

func TestBuffers_UnreadResponseCountsToItsEnd(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.clientHTTP2 = true
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		c.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 1}
		c.open(c.newRequest(http.MethodPost, "/", strings.NewReader("short")))
		synctest.Wait()
		assert.Equal(t, 1, l.underWay())
	})
}

func TestBuffers_ClosedHTTP2ConnectionsAreBounded(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.opts.Limits.MaxConnections = 3
		l.siteHTTP2 = true
		l.clientHTTP2 = true
		l.handler = func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, req.ProtoMajor) }
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		for range 2 {
			var used string
			for range 5 {
				used += c.post("").body
				synctest.Wait()
			}
			assert.Equal(t, "22211", used)
			advance(l.opts.Limits.AttemptTimeout)
		}
	})
}

func TestDescriptors_ReservedOnesServeNoSocket(t *testing.T) {
	l := newLab(t)
	l.opts.Descriptors = 4 // the standard streams have the three that are not reserved
	a := l.upstream("a", working)
	l.start(a)
	c := l.client()
	c.send("GET http://" + site + "/ HTTP/1.0\r\n\r\n")
	assert.Empty(t, c.rest())

	_, err := upstream.NewDialer(time.Minute, l.opts.Descriptors, nil).DialTCP(t.Context(), "tcp", a.addr)
	assert.ErrorIs(t, err, syscall.EMFILE)
}

func TestStreams_WaitingUploadsDoNotStallTheRunningOne(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.limitTokens(1)
		l.logArrivals()
		l.start(l.exits("a")...)
		c := l.http2Crawler("one")
		c.fetchAll(1, "/1s")
		body := strings.Repeat("x", 100<<10)
		var uploads sync.WaitGroup
		for range 99 {
			uploads.Go(func() { assert.Equal(t, http.StatusOK, c.post(body).status) })
		}
		uploads.Wait()
	})
}

func TestBuffers_SiteThatDemandsHTTP2WaitsForMemory(t *testing.T) {
	t.Parallel()
	for _, clientHTTP2 := range []bool{false, true} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.opts.Limits.MaxConnections = 3
			l.clientHTTP2 = clientHTTP2
			l.requireHTTP2()
			l.start(l.exits("a")...)
			c := l.crawler(intercepted)
			start := time.Now()
			for range 7 {
				require.Equal(t, "order", c.post("order").body)
				synctest.Wait()
			}
			assert.Equal(t, 2*l.opts.Limits.AttemptTimeout, time.Since(start))
		})
	}
}
