package settings

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/sockets"
)

func TestFindFreePorts_MovesOnlyBusyDefaults(t *testing.T) {
	ports := defaultPorts()
	chosen, err := sockets.FreePort(t.Context())
	require.NoError(t, err)
	ports.API.Number = chosen
	for _, p := range ports.all() {
		t.Setenv(p.Setting, "")
	}
	t.Setenv(config.EnvEchoPort, "8443")
	for _, p := range []Port{ports.Gateway.Port, ports.API, ports.Echo, ports.UI} {
		if l, err := p.Listen(t.Context()); err == nil { // otherwise it is busy already
			defer l.Close()
		}
	}
	moved, err := ports.FindFreePorts(t.Context())
	require.NoError(t, err)
	require.NotContains(t, moved, config.EnvAPIPort)
	require.NotContains(t, moved, config.EnvEchoPort)
	require.Regexp(t, "Temporal, in place of 7233.*Web UI.*gateway, in place of 8888", moved.Describe())

	f := Folder{}.WithPorts(moved)
	got, err := f.Ports(os.Getenv)
	require.ErrorContains(t, err, "0 is not allowed", "its other ports are not set")
	require.Equal(t, moved[config.EnvGatewayPort], got.Gateway.Number)
	require.Equal(t, moved[config.EnvUIPort], got.UI.Number)
	require.Contains(t, f.Environ, fmt.Sprint(config.EnvTemporalPort, "=", got.Temporal.Number))
}
