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
