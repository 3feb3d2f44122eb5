package gateway

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sendHints sends n responses 103 of a little over 10 KiB each.
func sendHints(w http.ResponseWriter, n int) {
	w.Header().Set("Link", strings.Repeat("a", 10<<10))
	for range n {
		w.WriteHeader(http.StatusEarlyHints)
	}
	w.Header().Del("Link")
}

func TestInterim_IsLimitedForEachRequest(t *testing.T) {
	eachVersion(t, func(t *testing.T, l *tlsLab) {
		var floods atomic.Int32
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			w.WriteHeader(http.StatusContinue)
			w.WriteHeader(http.StatusProcessing)
			sendHints(w, 20)
			if req.URL.Path == "/flood" {
				floods.Add(1)
				sendHints(w, 10)
			}
			_, _ = io.WriteString(w, "page")
		}
		l.start(l.exits("a")...)
		client := l.crawler(intercepted)
		for range 3 {
			require.Equal(t, "page", client.get("/").body)
		}

		client.get("/flood").assertRefused(t, http.StatusBadGateway, "interim responses are too large")
		assert.EqualValues(t, 1, floods.Load(), "another version of HTTP would not help")
		require.Equal(t, "page", client.get("/").body)
	})
}

func TestInterim_IsLimitedForRobotsFile(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hints  int
		isRead bool
	}{
		"few":  {2, true},
		"many": {30, false},
	} {
		t.Run(name, func(t *testing.T) {
			simulateRobots(t, func(t *testing.T, l *robotsLab) {
				l.serveFile(func(w http.ResponseWriter, _ *http.Request) {
					sendHints(w, c.hints)
					_, _ = io.WriteString(w, privateRules)
				})
				l.start(l.exits("a")...)
				got := l.crawler(intercepted).get("/page")
				assert.Equal(t, c.isRead, got.status == http.StatusOK, got.body)
			})
		})
	}
}
