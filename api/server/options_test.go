package server_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
)

func TestLimits_Defaults(t *testing.T) {
	t.Parallel()
	got := server.New(newFleet(), server.Options{}).HTTPServer()
	require.Equal(t, 5*time.Second, got.ReadHeaderTimeout)
	require.Equal(t, 10*time.Second, got.ReadTimeout)
	require.Equal(t, 30*time.Second, got.WriteTimeout)
	require.Equal(t, 2*time.Minute, got.IdleTimeout)
	require.Equal(t, 16<<10, got.MaxHeaderBytes)
}

func TestLimits_Overrides(t *testing.T) {
	t.Parallel()
	limits := server.Limits{ReadHeader: 1, Read: 2, Write: 3, Idle: 4, HeaderBytes: 5}
	got := server.New(newFleet(), server.Options{Limits: limits}).HTTPServer()
	require.Equal(t, []time.Duration{1, 2, 3, 4},
		[]time.Duration{got.ReadHeaderTimeout, got.ReadTimeout, got.WriteTimeout, got.IdleTimeout})
	require.Equal(t, 5, got.MaxHeaderBytes)
}
