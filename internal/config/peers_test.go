package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLoad_SharedRateNeedsPeersOnlyInAGateway(t *testing.T) {
	t.Parallel()
	const file = "{installation: dev, gateway: {sharedRate: true}}"
	_, err := load(t, file, nil, []string{"--role=gateway"})
	require.ErrorContains(t, err, "gateway.sharedRate: needs gateway.peers")

	got, err := load(t, file, nil, []string{"--role=gateway", "--gateway-peers=a:1"})
	require.NoError(t, err)
	require.True(t, got.Gateway.SharedRate)

	_, err = load(t, file, nil, []string{"--role=api"})
	require.NoError(t, err)
}

func TestLoad_SharesTheRateUnlessToldNotTo(t *testing.T) {
	t.Parallel()
	const withPeers = "{installation: dev, gateway: {peers: ['a:1']}}"
	for name, c := range map[string]struct {
		file      string
		env, args []string
		want      bool
	}{
		"by default":    {file: withPeers, want: true},
		"without peers": {file: "{installation: dev}", want: true},
		"file":          {file: "{installation: dev, gateway: {peers: ['a:1'], sharedRate: false}}"},
		"variable":      {file: withPeers, env: []string{"EGRESSFLEET_GATEWAY_SHARED_RATE=false"}},
		"flag":          {file: withPeers, args: []string{"--gateway-shared-rate=false"}},
	} {
		got, err := load(t, c.file, c.env, append(c.args, "--role=gateway"))
		require.NoError(t, err, name)
		require.Equal(t, c.want, got.Gateway.SharedRate, name)
	}
}
