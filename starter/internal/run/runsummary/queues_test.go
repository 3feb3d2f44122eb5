package runsummary

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

// afterLosses returns that of a run which has got one page of a.example, and has had some losses there.
func afterLosses(workers int, losses ...runlink.Loss) *Summary {
	traffic := runlink.Traffic{Hosts: hosts{"a.example": {Served: 1, Losses: losses}}, Workers: workers}
	traffic.Site("a.example").Requests = 1
	s := &Summary{CommandExitCode: new(0)}
	s.SetTraffic(traffic)
	return s
}

func TestQueueWarnings_TellServerErrorsFromTheSitesWish(t *testing.T) {
	t.Parallel()
	s := afterLosses(8,
		runlink.Loss{Cause: runlink.LostToPause, Count: 1},
		runlink.Loss{Cause: runlink.LostToPause, ErrorStatus: 504, Count: 2},
		runlink.Loss{Cause: runlink.LostToPause, ErrorStatus: 502, Count: 3},
		runlink.Loss{Cause: runlink.LostToPause, InSlowdown: true, Count: 6},
		runlink.Loss{Cause: runlink.LostToPause, InSlowdown: true, ErrorStatus: 503, Count: 7},
	)
	const (
		forPause = " to a.example; give the client a longer timeout or more retries, or crawl that site later"
		forTurn  = " to a.example; send fewer requests at once, or raise the client's timeout and gateway.siteWait"
		because  = ", because the site has answered with server errors "
	)
	require.Equal(t, []string{
		"given up while waiting for the end of a pause that the site had asked for: 1 request" + forPause,
		"given up while waiting for the end of a pause" + because + "(502, 504): 5 requests" + forPause,
		"given up while waiting for a turn under a slowdown that the site had asked for: 6 requests" + forTurn,
		"given up while waiting for a turn under a slowdown" + because + "(503): 7 requests" + forTurn,
	}, s.Warnings)
}

func TestQueueWarnings_NeverTellOneWorkerToSendFewer(t *testing.T) {
	t.Parallel()
	for _, cause := range []runlink.Cause{
		runlink.LostToRate, runlink.LostToAssetRate, runlink.LostToCrawlDelay, runlink.LostToPause,
		runlink.LostToResponseTime, runlink.LostToConnectionLimit,
	} {
		loss := runlink.Loss{Cause: cause, InSlowdown: cause == runlink.LostToPause, Count: 1}
		assert.NotContains(t, afterLosses(1, loss).Warnings[0], "fewer")
		assert.Contains(t, afterLosses(0, loss).Warnings[0], "fewer", "the number is unknown")
	}
}

func TestQueueWarnings_NameBothWaysOutAtASlowSite(t *testing.T) {
	t.Parallel()
	s := afterLosses(8, runlink.Loss{Cause: runlink.LostToResponseTime, Count: 1})
	require.Regexp(t, `fewer requests .* timeout .*{match: a.example, concurrency: 8}`, strings.Join(s.Warnings, ""))
}

func TestFailuresOf_NamesTheServerErrorsThatHavePausedASite(t *testing.T) {
	t.Parallel()
	site := runlink.Site{Failures: map[string]int64{"rateLimited": 5}, PausingErrors: map[int]int64{502: 4}}
	require.Equal(t, "5 (server error 502×4, rate limited×1)", failuresOf(site))
	site.AddPausingErrors(504, 1)
	require.Equal(t, "5 (server error 502×4, server error 504×1)", failuresOf(site))
}

func TestQueueWarnings_CountTheRequestsWhoseTurnCameTooLate(t *testing.T) {
	t.Parallel()
	s := afterLosses(20,
		runlink.Loss{Cause: runlink.LostToResponseTime, Count: 33},
		runlink.Loss{Cause: runlink.LostToError, LateAfter: runlink.LostToResponseTime, Count: 91},
		runlink.Loss{Cause: runlink.LostToError, Count: 2},
	)
	require.Len(t, s.Warnings, 1)
	require.Contains(t, s.Warnings[0], "slow to answer: 124 requests to a.example, including 91 whose turn came too late")
	require.Contains(t, s.Concerns(true), "124 of 127 requests were lost in the gateway's queue")
}

func TestQueueWarnings_CountALateTurnOnlyForItsOwnQueue(t *testing.T) {
	t.Parallel()
	s := afterLosses(20,
		runlink.Loss{Cause: runlink.LostToRate, Count: 3},
		runlink.Loss{Cause: runlink.LostToError, LateAfter: runlink.LostToResponseTime, Count: 5},
	)
	require.Len(t, s.Warnings, 2)
	require.NotContains(t, s.Warnings[0], "too late")
	require.Contains(t, s.Warnings[1], "including 5 whose turn came too late")
}

func TestQueueWarnings_LeaveOutThePagesThatALaterTryHasGot(t *testing.T) {
	t.Parallel()
	require.Empty(t, afterLosses(8, runlink.Loss{Cause: runlink.LostToPause, Count: 9, Recovered: 9}).Warnings)
	partly := afterLosses(8, runlink.Loss{Cause: runlink.LostToPause, Count: 9, Recovered: 6})
	require.Contains(t, partly.Warnings[0], ": 3 requests to a.example")
}

func TestWarnings_GiveTheCrawlDelayAndAdviceThatFitsTheClient(t *testing.T) {
	t.Parallel()
	for want, row := range map[string]struct {
		purpose runlink.Purpose
		workers int
	}{
		`Crawl-delay of 30s: .*; give the client a timeout of at least 60s$`:              {runlink.ForPage, 1},
		`one request at a time .* 60s; for 9 at once, .* 300s, and set gateway.siteWait`:  {runlink.ForPage, 9},
		`Crawl-delay of 30s: .*files waits for that delay too, so let the browser block `: {runlink.ForScript, 1},
	} {
		loss := runlink.Loss{Purpose: row.purpose, Cause: runlink.LostToCrawlDelay, DelaySeconds: 30, Count: 1}
		s := &Summary{SiteWait: 2 * time.Minute}
		s.SetTraffic(runlink.Traffic{Workers: row.workers, Hosts: hosts{"a.example": {Losses: []runlink.Loss{loss}}}})
		require.Len(t, s.Warnings, 1)
		require.Regexp(t, want, s.Warnings[0])
	}
}
