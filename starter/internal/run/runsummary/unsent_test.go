package runsummary

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

func TestUnsent_AreToldWithoutAnAlarm(t *testing.T) {
	t.Parallel()
	s := crawlOf(t, hosts{"a.example": {Served: 2, Unsent: 16}}, func(s *Summary) { s.CutShortBy = TimedOut })
	require.Contains(t, s.Text(), "asked to end: 16 requests")
	require.Zero(t, s.Lost)
	require.Equal(t, []string{s.cutShort()}, s.Concerns(true))
}

func TestUnsent_ShowThatTheCommandHasUsedTheProxy(t *testing.T) {
	t.Parallel()
	s := &Summary{CommandExitCode: new(0), CutShortBy: TimedOut}
	s.SetTraffic(runlink.Traffic{Hosts: hosts{"a.example": {Unsent: 1}}})
	require.Equal(t, []string{s.cutShort()}, s.Warnings)
}
