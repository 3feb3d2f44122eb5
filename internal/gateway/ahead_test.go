package gateway

import (
	"context"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// impatientConn has a timeout for each read, as the connections of Python's requests do.
type impatientConn struct {
	net.Conn
	timeout time.Duration
}

func (c impatientConn) Read(p []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(c.timeout))
	return c.Conn.Read(p)
}

// simulateReadTimeouts is simulate for threads whose timeout limits each read, and not the whole request.
func (p threadPool) simulateReadTimeouts(t *testing.T, how carriage) (result crawlResult) {
	simulateRobots(t, func(_ *testing.T, l *robotsLab) {
		p.startSite(l)
		c := l.startRun(how)
		timeout := p.timeout
		p.timeout = 0
		transport := c.Transport.(*http.Transport)
		transport.DisableKeepAlives = true // or Go would repeat a request that times out
		transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := l.dial(ctx, network, addr)
			return impatientConn{conn, timeout}, err
		}
		result.got = p.crawl(c, "/page")
		result.asked = len(l.visitsTo("/page"))
		result.warning = c.port.TakeOverload()
		assert.GreaterOrEqual(t, slices.Min(l.gapsBetween("/page")), 900*time.Millisecond)
	})
	return result
}

func TestAhead_KeepsThreadsFromTimingOutInTheQueue(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*threadPool){
		"timeout 5s":  func(p *threadPool) { p.threads, p.timeout = 16, 5*time.Second },
		"timeout 10s": func(p *threadPool) { p.threads = 45 },
		"timeout 30s": func(p *threadPool) { p.threads, p.timeout = 115, 30*time.Second },
		"a site that takes most of the timeout": func(p *threadPool) {
			p.threads, p.rule = 30, "rate: 1, concurrency: 20"
			p.fastest, p.slowest = 7*time.Second, 7500*time.Millisecond
		},
	} {
		for _, how := range []carriage{asPlain, asIntercepted} {
			t.Run(name+"/"+string(how), func(t *testing.T) {
				pool := crowd(change)
				pool.pages = pool.threads + 20
				result := pool.simulateReadTimeouts(t, how)
				assert.Equal(t, pool.pages, result.got)
				assert.Empty(t, result.warning)
			})
		}
	}
}

// The requests that wait for more than 46 seconds are lost. No other may be passed over for its age.
func TestAhead_LetsALateTurnServeItsRequest(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		pool := crowd(func(p *threadPool) {
			p.rule = "rate: 1, concurrency: 20"
			p.fastest, p.slowest = 7*time.Second, 7500*time.Millisecond
		})
		pool.startSite(l)
		c := l.startRun(asPlain)
		ages := make(chan time.Duration, 400)
		for i := range cap(ages) {
			go func() {
				start := time.Now()
				conn := l.client()
				defer conn.Close()
				conn.reader.Reset(impatientConn{conn.Conn, pool.timeout})
				conn.send("GET " + c.origin + "/page HTTP/1.1\r\nHost: " + site + "\r\n\r\n")
				isInSteadyState := i >= 250 && i < 300
				if _, err := http.ReadResponse(conn.reader, nil); err != nil || !isInSteadyState {
					ages <- 0
					return
				}
				ages <- time.Since(start)
			}()
			advance(703 * time.Millisecond)
		}
		servedLate := 0
		for range cap(ages) {
			if <-ages > 46*time.Second {
				servedLate++
			}
		}
		assert.Contains(t, c.port.TakeOverload(), "time out while they wait")
		assert.Greater(t, servedLate, 10, "of 50 requests, of which the site has room for 35")
	})
}

func TestAhead_SendsNothingToARequestThatWaitsOnlyForTheSiteOrForASecond(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		crowd(func(p *threadPool) { p.fastest, p.slowest = time.Minute, time.Minute+1 }).startSite(l)
		for range 2 {
			c := l.client()
			c.send("GET http://" + site + "/page HTTP/1.1\r\nHost: " + site + "\r\n\r\n")
			advance(0)
			defer func() {
				require.NoError(t, c.SetReadDeadline(time.Now().Add(20*time.Second)))
				assert.Empty(t, c.rest())
			}()
		}
	})
}
