package settings

import (
	"net"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func fakeEnv(env map[string]string) func(string) string {
	return func(key string) string { return env[key] }
}

func TestDevPorts_Defaults(t *testing.T) {
	t.Parallel()
	s, err := DevPorts(fakeEnv(nil))
	require.NoError(t, err)
	var addresses []string
	for _, p := range s.all() {
		addresses = append(addresses, p.Address())
	}
	require.Equal(t, []string{
		"127.0.0.1:8080", "127.0.0.1:9464", "127.0.0.1:7233", "127.0.0.1:8233", "127.0.0.1:8443",
	}, addresses)
}

func TestDevPorts_RejectsInvalidPorts(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		env  map[string]string
		want string
	}{
		"a word":   {map[string]string{"EGRESSFLEET_API_PORT": "http"}, `EGRESSFLEET_API_PORT: "http" is not a whole`},
		"too high": {map[string]string{"EGRESSFLEET_UI_PORT": "65536"}, `EGRESSFLEET_UI_PORT: "65536" is not within`},
		"zero":     {map[string]string{"EGRESSFLEET_TEMPORAL_PORT": "0"}, `EGRESSFLEET_TEMPORAL_PORT: "0" is not allowed`},
		"duplicate": {
			map[string]string{"EGRESSFLEET_METRICS_PORT": "8080"},
			`EGRESSFLEET_METRICS_PORT: "8080" is already used by EGRESSFLEET_API_PORT`,
		},
		"conflict with a default": {
			map[string]string{"EGRESSFLEET_API_PORT": "8233"},
			`EGRESSFLEET_UI_PORT: "8233" is already used by EGRESSFLEET_API_PORT`,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := DevPorts(fakeEnv(tt.env))
			require.ErrorContains(t, err, tt.want)
		})
	}
}

func TestCheckFree_ReportsEveryBusyPort(t *testing.T) {
	t.Parallel()
	var s Ports
	var held []net.Listener
	for i, p := range s.all() {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		held = append(held, l)
		*p = Port{"VARIABLE_" + strconv.Itoa(i), "thing " + strconv.Itoa(i), l.Addr().(*net.TCPAddr).Port}
	}
	t.Cleanup(func() {
		for _, l := range held {
			_ = l.Close()
		}
	})
	require.NoError(t, held[1].Close())
	err := s.CheckFree(t.Context())
	for _, i := range []int{0, 2, 3} {
		n := strconv.Itoa(i)
		require.ErrorContains(t, err, "port "+strconv.Itoa(s.all()[i].Number)+" for thing "+n+
			" is in use on 127.0.0.1: free it, or set VARIABLE_"+n+" to another port")
	}
	require.NotContains(t, err.Error(), "VARIABLE_1")
}

func TestCurlFlags_OverrideNoProxy(t *testing.T) {
	t.Parallel()
	require.Equal(t, " --noproxy ''", NoProxyFlags(fakeEnv(map[string]string{"NO_PROXY": "127.0.0.1"})))
	require.Equal(t, " --noproxy ''", NoProxyFlags(fakeEnv(map[string]string{"no_proxy": "127.0.0.1"})))
}
