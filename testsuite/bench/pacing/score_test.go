package pacing

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNewScore_CountsFromTheFirstRequest(t *testing.T) {
	t.Parallel()
	// The crawl begins at 1000 with page 0, which nginx logs after page 1.
	requests, err := parseAccessLog(`1001.500 0.500 127.0.0.2 127.64.0.1 429 /pages/1
1003.000 3.000 127.0.0.2 127.64.0.1 200 /pages/0
1004.000 0.500 127.0.0.3 127.64.0.1 200 /pages/0
1010.750 0.250 127.0.0.2 127.64.0.1 200 /pages/3
1011.000 3.000 127.0.0.2 127.0.0.1 200 /home
1012.000 3.000 127.0.0.2 127.0.0.1 200 /pages/2
1019.000 10.000 127.0.0.2 127.0.0.1 504 /home
`)
	require.NoError(t, err)
	givenUp, err := parseGivenUp("1009000 https://a\n1009000 https://b\n1011000 https://a\n")
	require.NoError(t, err)

	want := score{served: 2, turnedAway: 1, givenUp: 1, direct: 1, failedVisitors: 1, visitorWaits: []float64{3, 10}}
	require.Equal(t, want, newScore(requests["127.0.0.2"], givenUp["https://a"], 10*time.Second))
}

func TestCheckControls_NamesTheRowThatMeansNothing(t *testing.T) {
	t.Parallel()
	for message, c := range map[string]struct {
		row   pair
		spoil func(*score)
	}{
		"Slow site, AutoThrottle: no page was served":        {pair{slow, autoThrottle}, func(s *score) { s.served = 0 }},
		"Slow site, `run`: the log has 0 of 8 visitors":      {pair{slow, underRun}, func(s *score) { s.visitorWaits = nil }},
		"Limited site, `run`: 2 requests bypassed the exits": {pair{limited, underRun}, func(s *score) { s.direct = 2 }},
		"Healthy site, `run`: 2 requests were turned away":   {pair{healthy, underRun}, func(s *score) { s.turnedAway = 2 }},
		"Limited site, `DOWNLOAD_DELAY=1`: no request was turned away": {
			pair{limited, fixedDelay}, func(s *score) { s.turnedAway = 0 },
		},
	} {
		t.Run(message, func(t *testing.T) {
			t.Parallel()
			table := scoreTable{}
			for _, p := range pairs() {
				s := score{served: 1, visitorWaits: make([]float64, len(p.kind.visitorArrivals(time.Minute)))}
				if p.kind != healthy {
					s.turnedAway = 1
				}
				if p == c.row {
					c.spoil(&s)
				}
				table[p] = s
			}
			require.EqualError(t, table.checkControls(time.Minute), "control: "+message)
		})
	}
}

func TestVisitorArrivals_AskForMoreThanTheCrowdedSiteAdmits(t *testing.T) {
	t.Parallel()
	arrivals := crowded.visitorArrivals(10 * time.Minute)
	require.InEpsilon(t, 720, len(arrivals), 0.05)
	require.Equal(t, arrivals, crowded.visitorArrivals(10*time.Minute))
}
