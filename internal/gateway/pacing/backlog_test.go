package pacing

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func backlogWithTimeout(t *testing.T, timeout time.Duration) *backlog {
	b := new(backlog)
	for range minGiveUps {
		b.addGiveUp(timeout)
	}
	require.Equal(t, timeout, b.timeout)
	return b
}

func TestBacklog_ForgetsATimeoutThatRequestsOutlive(t *testing.T) {
	t.Parallel()
	b := backlogWithTimeout(t, 10*time.Second)
	for range minGiveUps {
		b.addTurn(12 * time.Second)
	}
	require.Zero(t, b.timeout)
}

func TestBacklog_ReservesNoTimeForDownloadsThatOutlastTheTimeout(t *testing.T) {
	t.Parallel()
	b := backlogWithTimeout(t, 10*time.Second)
	b.addResponse(time.Minute)
	require.Zero(t, b.reserve)
	b.addResponse(4 * time.Second)
	require.Equal(t, 5*time.Second, b.reserve)
}
