package runsummary

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

// warningsAfter returns those of a run which has got one page of a.example, and has lost some there.
func warningsAfter(t *testing.T, workers int, lost ...pages) []string {
	t.Helper()
	return crawlBy(t, workers, hosts{"a.example": lostAt(1, lost...)}, nil).Warnings
}

func waited(count int, queue runlink.Queue, details runlink.Loss) pages {
	details.Miss = runlink.MissedInQueue
	details.Queue = queue
	return times(count, details)
}

func TestQueueWarnings_TellServerErrorsFromTheSitesWish(t *testing.T) {
	t.Parallel()
	warnings := warningsAfter(t, 8,
		waited(1, runlink.QueueOfPause, runlink.Loss{}),
		waited(2, runlink.QueueOfPause, runlink.Loss{ErrorStatus: 504}),
		waited(3, runlink.QueueOfPause, runlink.Loss{ErrorStatus: 502}),
		waited(6, runlink.QueueOfSlowdown, runlink.Loss{}),
		waited(7, runlink.QueueOfSlowdown, runlink.Loss{ErrorStatus: 503}),
	)
	const (
		forPause = " to a.example; give the client more retries or a longer timeout, or crawl that site later"
		forTurn  = " to a.example; send fewer requests at once, or give the client a longer timeout"
		because  = ", because the site has answered with server errors "
	)
	require.Equal(t, []string{
		"given up while waiting for the end of a pause that the site had asked for: 1 request" + forPause,
		"given up while waiting for the end of a pause" + because + "(502, 504): 5 requests" + forPause,
		"given up while waiting for a turn under a slowdown that the site had asked for: 6 requests" + forTurn,
		"given up while waiting for a turn under a slowdown" + because + "(503): 7 requests" + forTurn,
	}, warnings)
}

func TestQueueWarnings_NeverTellOneWorkerToSendFewer(t *testing.T) {
	t.Parallel()
	for _, queue := range []runlink.Queue{
		runlink.QueueOfRate, runlink.QueueOfAssetRate, runlink.QueueOfCrawlDelay, runlink.QueueOfSlowdown,
		runlink.QueueOfResponseTime, runlink.QueueOfConnections,
	} {
		lost := queued(runlink.ForPage, queue)
		assert.NotContains(t, warningsAfter(t, 1, lost)[0], "fewer")
		assert.Contains(t, warningsAfter(t, 0, lost)[0], "fewer", "the number is unknown")
	}
}

func TestQueueWarnings_NameBothWaysOutAtASlowSite(t *testing.T) {
	t.Parallel()
	warnings := warningsAfter(t, 8, queued(runlink.ForPage, runlink.QueueOfResponseTime))
	require.Regexp(t, `fewer requests .* timeout.*{match: a.example, concurrency: 8}`, warnings[0])
}

func TestFailuresOf_NamesTheServerErrorsThatHavePausedASite(t *testing.T) {
	t.Parallel()
	site := runlink.Site{Failures: map[string]int64{"rateLimited": 5}, PausingErrors: map[int]int64{502: 4}}
	require.Equal(t, "5 (server error 502×4, rate limited×1)", failuresOf(site))
	site.AddPausingErrors(504, 1)
	require.Equal(t, "5 (server error 502×4, server error 504×1)", failuresOf(site))
}

func TestQueueWarnings_CountALateTurnOnlyForItsOwnQueue(t *testing.T) {
	t.Parallel()
	warnings := warningsAfter(t, 20,
		waited(3, runlink.QueueOfRate, runlink.Loss{}),
		waited(33, runlink.QueueOfResponseTime, runlink.Loss{}),
		waited(91, runlink.QueueOfResponseTime, runlink.Loss{IsLate: true}),
		times(2, unanswered),
	)
	require.Len(t, warnings, 2)
	require.NotContains(t, warnings[0], "too late")
	require.Contains(t, warnings[1], "slow to answer: 124 requests to a.example, including 91 whose turn came too late")
}

func TestQueueWarnings_LeaveOutWhatALaterTryHasGot(t *testing.T) {
	t.Parallel()
	for _, isAsset := range []bool{false, true} {
		lost := miss(1, runlink.MissedInQueue)
		lost.Queue = runlink.QueueOfRate
		lost.IsNoPage = isAsset
		require.Len(t, summaryAfter(lost).Warnings, 1)
		require.Empty(t, summaryAfter(lost, answer(1)).Warnings)
	}
}

func TestQueueWarnings_GiveTheTimeoutThatWouldDo(t *testing.T) {
	t.Parallel()
	const rate, delay = runlink.QueueOfRate, runlink.QueueOfCrawlDelay
	every := func(seconds float64) runlink.Loss { return runlink.Loss{SpacingSeconds: seconds} }
	script := waited(1, delay, every(30))
	script.Purpose = runlink.ForScript
	for want, row := range map[string]struct {
		workers int
		lost    []pages
	}{
		`Crawl-delay of 30s: .*; give the client a timeout of at least 60s$`: {1, []pages{waited(1, delay, every(30))}},
		`fewer requests at once, or .* 300s, and set gateway.siteWait to`:    {9, []pages{waited(1, delay, every(30))}},
		`Crawl-delay of 30s: .*so let the browser block `:                    {1, []pages{script}},
		`Crawl-delays of up to 30s: .* 60s$`: {
			1, []pages{waited(1, delay, every(30)), waited(1, delay, every(5))},
		},
		`rate or concurrency: .* at least 40s$`: {1, []pages{waited(1, rate, every(20))}},
		`rate or concurrency: .* at least 31s$`: {
			1, []pages{waited(1, rate, runlink.Loss{SpacingSeconds: 1, TimeoutSeconds: 31})},
		},
		`end of a pause .* at least 601s, or crawl`: {
			8, []pages{waited(1, runlink.QueueOfPause, runlink.Loss{TimeoutSeconds: 601})},
		},
	} {
		warnings := warningsAfter(t, row.workers, row.lost...)
		require.Len(t, warnings, 1)
		require.Regexp(t, want, warnings[0])
	}
}
