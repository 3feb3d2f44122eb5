package gatewayrole

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/worker/internal/followed"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/sharedview"
)

func TestFixedOptions_ProbeTheListOnlyWithAHealthTarget(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	life := lifecycle.New(log, nil)
	deps := Deps{Life: life, Files: followed.New(life, "", log), View: &sharedview.View{}, Log: log}
	options, err := fixedOptions(config.Config{}, deps, "id")
	require.NoError(t, err)
	require.Empty(t, options.HealthTarget)

	deps.HealthTarget, err = probe.ParseTarget("127.0.0.1:8443")
	require.NoError(t, err)
	options, err = fixedOptions(config.Config{}, deps, "id")
	require.NoError(t, err)
	require.Equal(t, "127.0.0.1:8443", options.HealthTarget)
}
