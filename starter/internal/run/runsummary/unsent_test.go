package runsummary

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

func TestUnsent_AreToldApartFromTheLost(t *testing.T) {
	t.Parallel()
	unsent := times(16, runlink.Loss{Miss: runlink.MissedUnsent})
	s := crawlOf(t, hosts{"a.example": lostAt(2, unsent)}, func(s *Summary) { s.CutShortBy = TimedOut })
	require.Contains(t, s.Text(), "asked to end: 16 requests")
	require.Zero(t, s.Lost)
	require.EqualValues(t, 16, s.Missing.Pages)
}

func TestUnsent_ShowThatTheCommandHasUsedTheProxy(t *testing.T) {
	t.Parallel()
	s := &Summary{CommandExitCode: new(0), CutShortBy: TimedOut}
	s.SetTraffic(runlink.Traffic{}, ledgerOf(miss(1, runlink.MissedUnsent)))
	require.Equal(t, []string{s.cutShort()}, s.Warnings)
}
