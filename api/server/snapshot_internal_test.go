package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRefreshTimeout_ScalesWithFleet(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		loaded   bool
		duration time.Duration
		want     time.Duration
	}{
		"first refresh":        {false, 0, 30 * time.Second},
		"small fleet":          {true, 20 * time.Millisecond, 4 * time.Second},
		"large fleet":          {true, 3 * time.Second, 9 * time.Second},
		"capped":               {true, 25 * time.Second, 30 * time.Second},
		"clock went backwards": {true, -time.Hour, 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, within(c.loaded, c.duration))
		})
	}
}

func TestOverdue_AllowsForSlowRefresh(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		age, duration time.Duration
		want          bool
	}{
		"fast refresh, on time":      {6 * time.Second, 20 * time.Millisecond, false},
		"fast refresh, stalled":      {11 * time.Second, 20 * time.Millisecond, true},
		"slow refresh, just done":    {12 * time.Second, 12 * time.Second, false},
		"slow refresh, next one due": {25 * time.Second, 12 * time.Second, false},
		"slow refresh, stalled":      {30 * time.Second, 12 * time.Second, true},
		"clock went backwards":       {9 * time.Second, -time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, overdue(c.age, c.duration))
		})
	}
}
