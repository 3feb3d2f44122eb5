package gatewayrole

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/fleetview"
)

func TestRestoreView_IgnoresAnotherInstallation(t *testing.T) {
	t.Parallel()
	for installation, want := range map[string]bool{"ours": true, "theirs": false} {
		view := fleetview.New(nil, fleetview.Options{Logger: slog.New(slog.DiscardHandler), Clock: fleetview.SystemClock{}})
		p := fleetPart{installation: "ours", view: view}
		require.True(t, p.restoreView(savedFleet{installation, fleetview.Saved{At: time.Now()}}))
		_, restored := view.Current()
		require.Equal(t, want, restored, installation)
	}
}
