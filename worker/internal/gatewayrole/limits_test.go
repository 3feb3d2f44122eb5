package gatewayrole

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway"
)

const manyDescriptors = 1 << 20

const mebibyte = 1 << 20

func TestGatewayLimits_DefaultSettingsMatchPackage(t *testing.T) {
	t.Parallel()
	cfg, err := config.Sources{Environ: []string{"EGRESSFLEET_ROLES=gateway", "EGRESSFLEET_INSTALLATION=test"}}.Load()
	require.NoError(t, err)
	require.Equal(t, gateway.DefaultLimits(), gatewayLimits(cfg, false, 0, manyDescriptors))
}

func TestGatewayLimits_ScaleWithResources(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		role                               config.Role
		heap                               int64 // MiB
		descriptors, connections, sessions int
	}{
		"small heap":      {config.RoleGateway, 64, manyDescriptors, 1024, 16384},
		"beside a worker": {config.RoleWorker, 64, manyDescriptors, 512, 8192},
		"large heap":      {config.RoleGateway, 4096, manyDescriptors, 10000, 100000},
		"few descriptors": {config.RoleGateway, 0, 1024, 416, 100000},
		"minimum":         {config.RoleGateway, 0, 64, 16, 100000},
	} {
		got := gatewayLimits(config.Config{Roles: []config.Role{row.role}}, false, row.heap*mebibyte, row.descriptors)
		require.Equal(t, []int{row.connections, row.sessions}, []int{got.MaxConnections, got.MaxSessions}, name)
	}
}

func TestGatewayLimits_KeepTheSitesWithinASmallHeap(t *testing.T) {
	t.Parallel()
	cfg := config.Config{Roles: []config.Role{config.RoleGateway}}
	require.Equal(t, 8192, gatewayLimits(cfg, false, 96*mebibyte, manyDescriptors).MaxSites)
	require.Equal(t, 120_000, gatewayLimits(cfg, false, 4096*mebibyte, manyDescriptors).MaxSites)
	cfg.Gateway.MaxSites = 500_000
	require.Equal(t, 500_000, gatewayLimits(cfg, false, 96*mebibyte, manyDescriptors).MaxSites)
}

func TestGatewayLimits_AllowMorePerConnectionWithCA(t *testing.T) {
	t.Parallel()
	var cfg config.Config
	cfg.Gateway.Intercept.CA = config.TLS{Certificate: "ca.crt", Key: "ca.key"}
	require.Equal(t, 256, gatewayLimits(cfg, false, 64*mebibyte, manyDescriptors).MaxConnections)
	require.Equal(t, 277, gatewayLimits(cfg, false, 0, 1024).MaxConnections)
	require.Equal(t, 277, gatewayLimits(config.Config{}, true, 0, 1024).MaxConnections, "a run brings its own CA")
}

func TestGatewayLimits_SettingsOverrideDefaults(t *testing.T) {
	t.Parallel()
	want := gateway.DefaultLimits()
	want.MaxConnections, want.MaxSessions, want.MaxConnectionsPerToken, want.MaxHeaderBytes = 50000, 2, 3, 4
	want.SiteRate, want.HeaderTimeout, want.IdleTimeout, want.SessionTimeout = 5, 6, 7, 8
	want.MaxStale, want.ShutdownGrace, want.WakeTimeout = 9, 10, 11
	want.AttemptTimeout, want.MaxTunnelAge, want.SiteWait = 12, 13, 14
	want.MaxSites = 15
	require.Equal(t, want, gatewayLimits(config.Config{Gateway: config.Gateway{
		MaxConnections: 50000, MaxSessions: 2, MaxConnectionsPerToken: 3, MaxHeaderBytes: 4,
		AttemptTimeout: 12, MaxTunnelAge: 13, SiteWait: 14, MaxSites: 15,
		SiteRate: 5, HeaderTimeout: 6, IdleTimeout: 7, SessionTimeout: 8, MaxStale: 9, ShutdownGrace: 10, WakeTimeout: 11,
	}}, false, mebibyte, 1024))
}
