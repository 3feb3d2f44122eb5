package standalone

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/netip"
	"os"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/env"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

// uiPortOffset follows the Temporal CLI's own default.
const uiPortOffset = 1000

// folderConfig is the configuration of the fleet folder in the working directory.
type folderConfig struct {
	config.Config
	text    []byte   // of the settings file
	environ []string // of the worker
}

// loadFolder reads the settings as the worker will. Variables can set ports, but cannot point the
// worker at another installation or Temporal server. With an error, the result has the settings that are valid.
func loadFolder(environ []string) (folderConfig, error) {
	environ = append(childEnv(environ, "CODEC_", "SECRET_", "GATEWAY_",
		"API_PORT=", "METRICS_PORT=", "ECHO_PORT=", "TEMPORAL_PORT="), config.EnvPrefix+"ROLES=api,gateway,worker")
	sources := config.Sources{File: folder.SettingsFile, Environ: environ}
	text, err := sources.ReadFile()
	if err != nil {
		return folderConfig{environ: environ}, err
	}
	version, err := sources.Parse(text)
	return folderConfig{Config: version.Config, text: text, environ: environ}, err
}

// settings returns the ports of the fleet's processes.
func (f folderConfig) settings(getenv func(string) string) (Settings, error) {
	var errs []error
	port := func(key, variable, name string, number int) portSetting {
		if number == 0 {
			errs = append(errs, fmt.Errorf("%s: 0 is not allowed; use a fixed port from 1 to 65535", key))
		}
		if getenv(variable) == "" {
			variable = key + " in " + folder.SettingsFile
		}
		return portSetting{variable, name, number}
	}
	s := Settings{
		command: os.Args[0], durable: true,
		api:      port("api.port", config.EnvAPIPort, "the API", f.API.Port),
		metrics:  port("metrics.port", config.EnvMetricsPort, "metrics", f.Metrics.Port),
		temporal: port("temporal.port", config.EnvTemporalPort, "Temporal", f.Temporal.Port),
		echo:     port("echo.port", config.EnvEchoPort, "the echo server", f.Echo.Port),
		ui:       portSetting{config.EnvUIPort, "the Web UI", defaultUIPort},
		gateway: gatewaySettings{
			portSetting: port("gateway.port", config.EnvGatewayPort, "the gateway", f.Gateway.Port),
			explicit:    true, host: dialHost(f.Gateway.Host), certificate: f.Gateway.TLS.Certificate,
		},
	}
	if f.Temporal.Port+uiPortOffset <= math.MaxUint16 {
		s.ui.port = f.Temporal.Port + uiPortOffset
	}
	var err error
	if s.ui.port, err = env.Port(getenv, s.ui.variable, s.ui.port); err != nil || len(errs) > 0 {
		return s, errors.Join(append(errs, err)...)
	}
	return s, s.checkDistinct()
}

// dialHost returns an address of this machine on which a listener on host can be reached.
func dialHost(host string) string {
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
		return env.Loopback
	}
	return cmp.Or(host, env.Loopback)
}

func localURL(l config.Listen, tls config.TLS) string {
	l.Host = dialHost(l.Host)
	if tls.Certificate != "" {
		return "https://" + l.Address()
	}
	return "http://" + l.Address()
}

// manifest returns the objects in the Pool file, which is optional.
func (folderConfig) manifest() ([]manifest.Entry, error) {
	entries, err := readManifest(folder.PoolFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return entries, err
}
