package settings

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestPoolURL_NamesANamespaceOtherThanTheDefault(t *testing.T) {
	t.Parallel()
	g := Gateway{Port: Port{Number: 8888}, Host: "127.0.0.1"}
	require.Equal(t, "http://pool-a:x@127.0.0.1:8888", g.PoolURL(v1.Metadata{Namespace: "default", Name: "a"}, "x"))
	require.Equal(t, "http://pool-a,namespace-shop:x@127.0.0.1:8888",
		g.PoolURL(v1.Metadata{Namespace: "shop", Name: "a"}, "x"))
}

func TestDevPorts_CheckAGatewayPortThatWasChosen(t *testing.T) {
	t.Parallel()
	_, err := DevPorts(fakeEnv(map[string]string{"EGRESSFLEET_GATEWAY_PORT": "8080"}))
	require.ErrorContains(t, err, "already used by EGRESSFLEET_API_PORT")
	_, err = DevPorts(fakeEnv(map[string]string{"EGRESSFLEET_API_PORT": "8888"}))
	require.NoError(t, err, "the gateway moves off its default port")
}
