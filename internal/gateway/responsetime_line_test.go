package gateway

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"
)

// narrowLine is an exit's connection to the gateway, on which the exit can send only bytesPerSecond.
type narrowLine struct {
	net.Conn
	bytesPerSecond int
}

func (c narrowLine) Write(p []byte) (int, error) {
	<-time.After(time.Duration(len(p)) * time.Second / time.Duration(c.bytesPerSecond))
	return c.Conn.Write(p)
}

// With HTTP/2, the head of a response waits behind the bodies of earlier ones, which the gateway cannot tell from a
// slow site. So it must not say that the site alone has taken that time.
func TestResponseTime_OverAFullLineIsNotBlamedOnTheSiteAlone(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(_ *testing.T, l *tlsLab) {
		l.clientHTTP2 = true
		l.siteHTTP2 = true
		l.handler = func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 100_000)) }
		l.useSites(rateOfOne)
		toSite := l.tunnelsToSite("a")
		l.start(l.upstream("a", func(u *testUpstream, c net.Conn) { toSite(u, narrowLine{c, 25_000}) }))

		crawler := l.crawler(intercepted)
		var workers sync.WaitGroup
		for worker := range 4 {
			workers.Go(func() {
				for page := range 8 {
					resp := crawler.open(crawler.newRequest(http.MethodGet, fmt.Sprintf("/%d/%d", worker, page), nil))
					_, _ = io.Copy(io.Discard, resp.Body)
				}
			})
		}
		workers.Wait()

		l.requireProblem(`to answer through the exits.*fills your line`)
	})
}
