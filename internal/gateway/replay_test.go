package gateway

import (
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/history"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// resumedCrawl is a site that numbers its answers, and the history of its crawl.
type resumedCrawl struct {
	*tlsLab
	dir      string
	runs     int
	requests atomic.Int64
}

// newResumedCrawl serves each path that is a number with that status, "/cut" in part, and "/long" with many bytes.
func newResumedCrawl(l *tlsLab) *resumedCrawl {
	c := &resumedCrawl{tlsLab: l, dir: l.t.TempDir()}
	l.useSites(`[{match: "*", backoff: none, banStatus: [418]}]`)
	l.handler = func(w http.ResponseWriter, req *http.Request) {
		number := c.requests.Add(1)
		_, _ = io.Copy(io.Discard, req.Body)
		w.Header().Set("X-Number", strconv.FormatInt(number, 10))
		if status, err := strconv.Atoi(req.URL.Path[1:]); err == nil {
			w.WriteHeader(status)
		}
		_, _ = io.WriteString(w, "page")
		switch req.URL.Path {
		case "/cut":
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		case "/long":
			_, _ = io.CopyN(w, rand.NewChaCha8([32]byte{}), 12<<20)
		}
	}
	l.start(l.exits("a")...)
	return c
}

func (c *resumedCrawl) nextRun() (_ crawler, end func() runlink.Traffic) {
	c.runs++
	dir := filepath.Join(c.dir, strconv.Itoa(c.runs))
	require.NoError(c.t, os.Mkdir(dir, 0o700))
	port := &runport.Port{History: history.Open(dir)}
	c.t.Cleanup(port.History.Close)
	end = c.attachIntercepting(port)
	return c.crawler(noLogin), end
}

func TestReplay_GivesTheSameAnswersWithoutTheSite(t *testing.T) {
	eachVersion(t, func(t *testing.T, l *tlsLab) {
		c := newResumedCrawl(l)
		fetchAll := func(client crawler) (all []response, statuses []string) {
			for _, line := range []string{"GET /", "GET /404", "GET /204", "GET /long", "POST / form", "HEAD /", "GET /"} {
				words := append(strings.Fields(line), "")
				req := client.newRequest(words[0], words[1], strings.NewReader(words[2]))
				req.Header.Set("User-Agent", "ShopBot") // Go's own names its version of HTTP
				got := client.do(req)
				statuses = append(statuses, got.header.Get("Proxy-Status"))
				got.header.Del("Proxy-Status")
				got.body = fmt.Sprintf("%x", sha256.Sum256([]byte(got.body))) // a difference would fill the log
				all = append(all, got)
			}
			return all, statuses
		}
		client, end := c.nextRun()
		first, _ := fetchAll(client)
		assert.Zero(t, end().Sites[site].FromDisk)

		l.clientHTTP2 = !l.clientHTTP2
		client, end = c.nextRun()
		second, statuses := fetchAll(client)
		require.Equal(t, first, second)
		assert.EqualValues(t, len(first), c.requests.Load())
		assert.Subset(t, []string{"egressfleet; resumed"}, statuses)

		traffic := end()
		want := runlink.NewSite()
		want.FromDisk = int64(len(first))
		assert.Equal(t, want, traffic.Sites[site])
		assert.Equal(t, make([]runlink.Miss, len(first)), missesOf(traffic))
	})
}

func TestReplay_AsksAgainForWhatWasNoAnswer(t *testing.T) {
	c := newResumedCrawl(withTLS(newLab(t)))
	paths := []string{"/401", "/403", "/408", "/418", "/429", "/500", "/503", "/cut"}
	var requests [2]int64
	for run := range requests {
		client, end := c.nextRun()
		for _, path := range paths {
			_, _ = io.Copy(io.Discard, client.open(client.newRequest(http.MethodGet, path, nil)).Body)
		}
		client.post(strings.Repeat("x", maxReplayBytes+1))
		end()
		requests[run] = c.requests.Swap(0)
	}
	require.Greater(t, requests[0], int64(len(paths)))
	require.Equal(t, requests[0], requests[1])
}

func TestReplay_TellsTheExitsOfAUserNameApart(t *testing.T) {
	c := newResumedCrawl(withTLS(newLab(t)))
	client, end := c.nextRun()
	client.get("/")
	end()

	c.nextRun()
	assert.Equal(t, "2", c.crawler("http://provider-local:x@").get("/").header.Get("X-Number"))
	assert.Equal(t, "1", c.crawler("http://session-7:x@").get("/").header.Get("X-Number"))
}

func TestReplay_ObeysOnlyTheRulesAboutHosts(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		c := newResumedCrawl(l)
		client, end := c.nextRun()
		client.get("/a")
		client.get("/b")
		require.Equal(t, http.StatusOK, l.get("/plain", "").status) // no tunnel, which deny would refuse first
		end()

		l.editSites(`[{match: "*", rate: 1/min}]`)
		l.spend(providerBudget("local"))
		l.setFleet()
		client, _ = c.nextRun()
		start := time.Now()
		assert.Equal(t, "page", client.get("/a").body)
		assert.Equal(t, "page", client.get("/b").body)
		assert.Zero(t, time.Since(start))

		l.editSites(`[{match: "*", deny: true}]`)
		assert.Equal(t, http.StatusForbidden, l.get("/plain", "").status)
	})
}

func TestReplay_LeavesAPageMissingIfItIsCut(t *testing.T) {
	for name, cut := range map[string]func(*resumedCrawl){
		"the gateway stops": func(c *resumedCrawl) { c.stopAndWait() },
		"the disk fails": func(c *resumedCrawl) {
			files, err := filepath.Glob(filepath.Join(c.dir, "1", "*-1.warc.gz"))
			require.NoError(t, err)
			require.NoError(t, os.Truncate(files[0], 0))
		},
	} {
		l := withTLS(newLab(t))
		l.clientHTTP2 = true // whose window holds only a part of the body
		l.opts.Limits.ShutdownGrace = time.Millisecond
		c := newResumedCrawl(l)
		client, end := c.nextRun()
		client.get("/long")
		end()

		client, end = c.nextRun()
		resp := client.open(client.newRequest(http.MethodGet, "/long", nil))
		cut(c)
		_, err := io.Copy(io.Discard, resp.Body)
		require.Error(t, err, name)
		traffic := end()
		assert.Equal(t, []runlink.Miss{runlink.MissedByCut}, missesOf(traffic), name)
		assert.Empty(t, traffic.Sites, name)
	}
}
