package schedules

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/drift"
)

func TestLatestUnowned_PrefersARecentDriftSweepThatHasCounted(t *testing.T) {
	t.Parallel()
	last := v1.Collection{
		BeganAt: time.Now(),
		Unowned: []v1.UnownedInstances{{Provider: "cleaned", Count: 1}, {Provider: "uncounted", Count: 2}},
	}
	var sweep drift.Result
	require.NoError(t, json.Unmarshal([]byte(`{"sweeps": [{"provider": "cleaned", "unowned": {}},
		{"provider": "uncounted"}, {"provider": "young", "unowned": {"small": 3}}]}`), &sweep))

	want := []v1.UnownedInstances{{Provider: "uncounted", Count: 2}, {Provider: "young", MachineType: "small", Count: 3}}
	require.Equal(t, want, latestUnowned(last, sweep, last.BeganAt.Add(-drift.Interval)))
	require.Equal(t, last.Unowned, latestUnowned(last, sweep, last.BeganAt.Add(-time.Hour)))
}
