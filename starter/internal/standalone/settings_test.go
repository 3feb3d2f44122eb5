package standalone

import (
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/docs/samples"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func fakeEnv(env map[string]string) func(string) string {
	return func(key string) string { return env[key] }
}

func TestSettings_Defaults(t *testing.T) {
	t.Parallel()
	s, err := settingsFromEnv(fakeEnv(nil))
	require.NoError(t, err)
	here, err := os.Getwd()
	require.NoError(t, err)
	require.Equal(t, filepath.Join(here, ".dev"), s.dir)
	var addresses []string
	for _, p := range s.ports() {
		addresses = append(addresses, p.address())
	}
	require.Equal(t, []string{
		"127.0.0.1:8080", "127.0.0.1:9464", "127.0.0.1:7233", "127.0.0.1:8233", "127.0.0.1:8443",
	}, addresses)
	require.Equal(t, os.Args[0], s.starterCommand())
}

func TestSettings_FromEnvironment(t *testing.T) {
	t.Parallel()
	s, err := settingsFromEnv(fakeEnv(map[string]string{
		"EGRESSFLEET_DEV_DIR": "/x/dev", "EGRESSFLEET_API_PORT": "1", "EGRESSFLEET_METRICS_PORT": "2",
		"EGRESSFLEET_TEMPORAL_PORT": "3", "EGRESSFLEET_UI_PORT": "4", "EGRESSFLEET_ECHO_PORT": "5",
	}))
	require.NoError(t, err)
	require.Equal(t, "/x/dev", s.dir)
	require.Equal(t, []int{1, 2, 3, 4, 5},
		[]int{s.api.port, s.metrics.port, s.temporal.port, s.ui.port, s.echo.port})
	require.Equal(t, os.Args[0]+" --temporal-address 127.0.0.1:3", s.starterCommand())
}

func TestSettings_RejectsInvalidPorts(t *testing.T) {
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
			_, err := settingsFromEnv(fakeEnv(tt.env))
			require.ErrorContains(t, err, tt.want)
		})
	}
}

func TestCheckFree_ReportsEveryBusyPort(t *testing.T) {
	t.Parallel()
	var s Settings
	var held []net.Listener
	for i, p := range s.ports() {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		held = append(held, l)
		*p = portSetting{"VARIABLE_" + strconv.Itoa(i), "thing " + strconv.Itoa(i), l.Addr().(*net.TCPAddr).Port}
	}
	t.Cleanup(func() {
		for _, l := range held {
			_ = l.Close()
		}
	})
	require.NoError(t, held[1].Close())
	err := s.checkFree(t.Context())
	for _, i := range []int{0, 2, 3} {
		n := strconv.Itoa(i)
		require.ErrorContains(t, err, "port "+strconv.Itoa(s.ports()[i].port)+" for thing "+n+
			" is in use on 127.0.0.1: free it, or set VARIABLE_"+n+" to another port")
	}
	require.NotContains(t, err.Error(), "VARIABLE_1")
}

// Only a wildcard listener conflicts with a sample; a listener on 127.0.0.1 does not.
func TestCheckSamplePorts_ReportsWildcardListener(t *testing.T) {
	t.Parallel()
	wildcard, err := net.Listen("tcp4", "0.0.0.0:0")
	require.NoError(t, err)
	defer func() { _ = wildcard.Close() }()
	one, err := net.Listen("tcp4", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = one.Close() }()
	sample := func(name string, l net.Listener) v1.Proxy {
		return v1.Proxy{
			Metadata: v1.Metadata{Name: name}, Spec: v1.ProxySpec{Port: l.Addr().(*net.TCPAddr).Port},
		}
	}
	err = checkSamplePorts(t.Context(), "f.yaml", []v1.Proxy{sample("sample-a", wildcard), sample("sample-b", one)})
	if runtime.GOOS != "linux" { // elsewhere a wildcard listener does not block loopback addresses
		require.NoError(t, err)
		return
	}
	require.ErrorContains(t, err, "port "+strconv.Itoa(wildcard.Addr().(*net.TCPAddr).Port)+
		" for the proxy sample-a (spec.port in f.yaml) is in use on every address: free it")
	require.NotContains(t, err.Error(), "sample-b")
}

func TestServerArgs_SetDatabaseAndSearchAttributes(t *testing.T) {
	t.Parallel()
	s := Settings{temporal: portSetting{port: 3}}
	require.Equal(t, []string{
		"server", "start-dev", "--ip", "127.0.0.1", "--port", "3", "--db-filename", "/x/temporal.db",
		"--sqlite-pragma", "journal_mode=WAL", "--sqlite-pragma", "synchronous=NORMAL",
		"--dynamic-config-value", "system.forceSearchAttributesCacheRefreshOnRead=false",
		"--dynamic-config-value", "frontend.enableServerVersionCheck=false",
		"--dynamic-config-value", "frontend.httpAllowedHosts=[]",
		"--search-attribute", "ProxyPhase=Keyword", "--search-attribute", "ProxyProvider=Keyword",
		"--search-attribute", "ProxyRegion=Keyword", "--search-attribute", "ProxyReason=Keyword",
		"--search-attribute", "ProxyHealthy=Bool", "--search-attribute", "ProxyChanged=Datetime",
	}, s.serverArgs("/x/temporal.db"))
}

func TestChildEnv_DropsConfigurationVariables(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"PATH=/bin", "EGRESSFLEET_LOG_LEVEL=debug"}, childEnv([]string{
		"PATH=/bin", "TEMPORAL_ADDRESS=prod:7233", "TEMPORAL_API_KEY=x", "EGRESSFLEET_INSTALLATION=prod",
		"EGRESSFLEET_LOG_LEVEL=debug", "EGRESSFLEET_API_PORT=1", "EGRESSFLEET_CODEC_KEYS=k", "EGRESSFLEET_SECRET_A_B=s",
	}))
	require.Equal(t, []string{"PATH=/bin"}, serverEnv([]string{"PATH=/bin", "OTEL_TRACES_EXPORTER=console"}))
	require.Equal(t, []string{"EGRESSFLEET_CODEC_KEYS=k", "EGRESSFLEET_SECRET_A_B=s"}, childEnv([]string{
		"EGRESSFLEET_CODEC_KEYS=k", "EGRESSFLEET_SECRET_A_B=s", "EGRESSFLEET_SECRETS_DIR=d",
	}, "CODEC_", "SECRET_"))
}

func TestWriteConfig_IsLoadable(t *testing.T) {
	t.Parallel()
	state := statedir.At(filepath.Join(t.TempDir(), "a: dir # odd"))
	require.NoError(t, os.Mkdir(state.Root(), 0o700))
	s, err := settingsFromEnv(fakeEnv(map[string]string{
		"EGRESSFLEET_API_PORT": "1", "EGRESSFLEET_METRICS_PORT": "2", "EGRESSFLEET_ECHO_PORT": "3",
	}))
	require.NoError(t, err)
	require.NoError(t, s.writeConfig(state))

	cfg, err := config.Sources{File: state.Path("worker.yaml")}.Load()
	require.NoError(t, err)
	require.Equal(t, "dev", cfg.Installation)
	require.Equal(t, "api,gateway,worker", cfg.RoleNames())
	require.Equal(t, []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:7233", "127.0.0.1:3"},
		[]string{cfg.API.Address(), cfg.Metrics.Address(), cfg.Temporal.Address(), cfg.Echo.Listen().Address()})
	require.Equal(t, "127.0.0.1:8888", cfg.Gateway.Address())
	require.Equal(t, time.Second, cfg.Gateway.ShutdownGrace, "idle tunnels must not delay Ctrl-C")
	require.Equal(t, "http://127.0.0.1:8233", cfg.Temporal.UI)
	require.Equal(t, []string{"local"}, providerNames(t, cfg.ProvidersFile))
}

func TestSamples_WorkerConfigIsValid(t *testing.T) {
	t.Parallel()
	cfg, err := config.Sources{File: "../../../docs/samples/worker.yaml"}.Load()
	require.NoError(t, err)
	require.Equal(t, "docs/samples/providers.yaml", cfg.ProvidersFile)
	require.Equal(t, []string{"local"}, providerNames(t, "../../../"+cfg.ProvidersFile))
	require.NotEmpty(t, samples.Proxies)
}

func providerNames(t *testing.T, file string) []string {
	t.Helper()
	entries, err := registry.LoadFile(file)
	require.NoError(t, err)
	set, err := registry.Build(t.Context(), registry.Options{
		Installation: "dev", Entries: entries, Factories: all.Factories(),
	})
	require.NoError(t, err)
	return set.Names()
}

func TestBanner_Golden(t *testing.T) {
	t.Parallel()
	text, err := banner{
		API: "127.0.0.1:8080", Metrics: "127.0.0.1:9464", Temporal: "127.0.0.1:7233", UI: "127.0.0.1:8233",
		Dir: "/somewhere/.dev", Proxies: []string{"127.64.0.1:3128", "127.64.0.2:3129"}, Starter: "bin/egressfleet",
		Command:   "bin/egressfleet",
		CurlFlags: curlFlags(fakeEnv(nil)), Gateway: "http://127.0.0.1:8888", Direct: "127.64.0.1:3128",
	}.text()
	require.NoError(t, err)
	want, err := os.ReadFile("testdata/page.txt")
	require.NoError(t, err)
	require.Equal(t, string(want), text)
}

func TestCurlFlags_OverrideNoProxy(t *testing.T) {
	t.Parallel()
	require.Equal(t, " --noproxy ''", curlFlags(fakeEnv(map[string]string{"NO_PROXY": "127.0.0.1"})))
	require.Equal(t, " --noproxy ''", curlFlags(fakeEnv(map[string]string{"no_proxy": "127.0.0.1"})))
}
