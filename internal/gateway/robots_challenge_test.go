package gateway

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

const webPage = "\n<!doctype html><p>Prove that you are human"

func TestRobots_ChallengeNeitherOpensTheSiteNorReplacesACopy(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates a day or more")
	}
	t.Parallel()
	for name, challenge := range map[string]http.HandlerFunc{
		"202": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) },
		"redirect": func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path == "/robots.txt" {
				http.Redirect(w, req, "/captcha/for/robots.txt", http.StatusFound)
				return
			}
			_, _ = io.WriteString(w, webPage)
		},
	} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.serveFile(func(w http.ResponseWriter, req *http.Request) {
				if w.Header().Get("X-Exit") == "a" {
					challenge(w, req)
					return
				}
				_, _ = io.WriteString(w, privateRules)
			})
			l.start(l.exits("a", "b")...)
			c := l.crawler(intercepted)
			require.Equal(t, http.StatusForbidden, c.get("/private").status, name)

			l.serveFile(challenge)
			advance(25 * time.Hour)
			require.Equal(t, http.StatusForbidden, c.get("/private").status, name)
			require.NotZero(t, l.Statistics(everything).Sites[0].Robots[0].RefusedStatus, name)
		})
	}
}

func TestRobots_WebPageMeansNoFileUnlessItReplacesRules(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates a day or more")
	}
	t.Parallel()
	for first, want := range map[string]int{webPage: http.StatusOK, privateRules: http.StatusForbidden} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.serveRules(first)
			l.start(l.exits("a")...)
			l.get("/", "")
			l.serveRules(webPage)
			advance(25 * time.Hour)
			require.Equal(t, want, l.get("/private", "").status)
			require.Equal(t, want == http.StatusOK, l.Statistics(everything).Sites[0].Robots[0].Error == "")
		})
	}
}

func TestExitStates_NameExitsThatARefusedRobotsFileLeavesOut(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveStatus(http.StatusForbidden)
		l.start(l.exits("a", "b", "c", "d", "e")...)
		reasons := func() (all []string) {
			l.get("/", "")
			for _, state := range l.Statistics(sitestats.Query{Site: site, Limit: 9}).Sites[0].ExitStates {
				all = append(all, state.Reason)
			}
			return all
		}
		require.Equal(t, []string{"robots", "robots", "", "", ""}, reasons())
		l.serveRules(privateRules)
		advance(2 * time.Minute)
		require.Equal(t, []string{"", "", "", "", ""}, reasons())
	})
}

func TestRobots_DelayHoldsForTheRepeatOnABrokenConnection(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveRules(delayRules)
		serve := l.handler
		var pages atomic.Int32
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			serve(w, req)
			if req.URL.Path == "/page" && pages.Add(1)%2 == 0 {
				panic(http.ErrAbortHandler)
			}
		}
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		for range 3 {
			require.Equal(t, http.StatusOK, c.get("/page").status)
		}
		l.visitsMu.Lock()
		defer l.visitsMu.Unlock()
		require.Len(t, l.visits, 6)
		for i := 2; i < len(l.visits); i++ {
			require.GreaterOrEqual(t, l.visits[i].at.Sub(l.visits[i-1].at), 2*time.Second)
		}
	})
}
