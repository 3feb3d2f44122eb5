// Package settings reads the files of the fleet folder in the working directory, and the ports of a fleet on this
// machine. It changes nothing.
package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/netip"
	"os"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/env"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
)

// uiPortOffset follows the Temporal CLI's own default.
const uiPortOffset = 1000

// Folder is the configuration of the fleet folder in the working directory.
type Folder struct {
	config.Config
	Text    []byte   // of the settings file
	Environ []string // of the worker
	// Moved is set by WithPorts.
	Moved MovedPorts
	// Applied, if set, replaces Text for the settings that apply while running.
	Applied []byte
	// Fault is why the file cannot be used. Config then has the last good settings, or else those that are valid.
	Fault error
	// Failed is set if Text is the last good version.
	Failed config.FailedStart
	// Memory, if set, has the last good versions of the files, with which a start goes on.
	Memory reload.Memory
}

// InForce returns the settings of the file or, if that has a fault, those with which the fleet last ran. A command
// calls it once, and passes the result on.
func InForce() Folder {
	f, err := LoadFolder(os.Environ())
	f.Memory = folder.Memory()
	last, isEdited := f.lastGood()
	if err == nil && isEdited {
		err = f.CheckSecretsDir(last)
	}
	if err != nil {
		return f.FallBack(err)
	}
	return f
}

// FallBack returns the settings to use because those of f have a fault.
func (f Folder) FallBack(fault error) Folder {
	if last, isEdited := f.lastGood(); isEdited {
		last.Failed = config.NewFailedStart(f.Text, fault)
		// Alerts go to the newest address that is known, even if it has never been in force.
		applied, _ := folderSources(f.Environ).Parse(last.Applied)
		last.Notify.URL = firstReadable(f.Notify.URL, applied.Notify.URL, last.Notify.URL)
		f = last
	}
	f.Fault = fault
	return f
}

// firstReadable returns the last of urls if none can be read.
func firstReadable(urls ...config.SecretURL) config.SecretURL {
	for _, setting := range urls {
		if url, _ := setting.Read(); url != "" {
			return setting
		}
	}
	return urls[len(urls)-1]
}

// IsLastGood reports whether f stands in for a file that has a fault.
func (f Folder) IsLastGood() bool { return f.Failed.Reason != "" }

// LoadFolder is for the commands that judge the file itself.
//
// It reads the settings as the worker will. Variables can set ports, but cannot point the
// worker at another installation or Temporal server. With an error, the result has the settings that are valid.
func LoadFolder(environ []string) (Folder, error) {
	sources := folderSources(environ)
	text, err := sources.ReadFile()
	if err != nil {
		return Folder{Environ: sources.Environ}, err
	}
	version, err := sources.Parse(text)
	if config.IsBlank(text) {
		err = fmt.Errorf("%s is empty; put its settings back", folder.SettingsFile)
	}
	return Folder{Config: version.Config, Text: text, Environ: sources.Environ}, err
}

// lastGood returns the settings with which the fleet last ran, if they are valid and differ from those of f.
func (f Folder) lastGood() (_ Folder, isEdited bool) {
	last, hasRun := config.LastGoodOf(f.Memory, folder.SettingsFile)
	if !hasRun || last.IsSameAs(f.Text) {
		return Folder{}, false
	}
	version, err := folderSources(f.Environ).Parse(last.Started)
	return Folder{
		Config: version.Config, Text: last.Started, Environ: f.Environ, Applied: last.Applied, Memory: f.Memory,
	}, err == nil
}

func folderSources(environ []string) config.Sources {
	environ = append(child.Env(environ, "CODEC_", "SECRET_", "GATEWAY_", "NOTIFY_",
		"API_PORT=", "METRICS_PORT=", "ECHO_PORT=", "TEMPORAL_PORT="), config.EnvPrefix+"ROLES=api,gateway,worker")
	return config.Sources{File: folder.SettingsFile, Environ: environ}
}

// HasLastGoodProviders reports whether the worker can start even if the providers file is unusable.
func (f Folder) HasLastGoodProviders() bool {
	_, hasWorked := f.Memory.Find(config.ProvidersName, f.ProvidersFile)
	return hasWorked
}

// CheckSecretsDir refuses an edit of the previous settings that replaces their directory of secrets with one that does
// not exist. A worker would start without complaint, and could log in to none of its proxies.
func (f Folder) CheckSecretsDir(previous Folder) error {
	if f.SecretsDir == "" || isDir(f.SecretsDir) || !isDir(previous.SecretsDir) {
		return nil
	}
	return fmt.Errorf("%s: secretsDir: %q is not a directory; create it, or change the setting back to %q",
		folder.SettingsFile, f.SecretsDir, previous.SecretsDir)
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// Ports returns the ports of the fleet's processes.
func (f Folder) Ports(getenv func(string) string) (Ports, error) {
	var errs []error
	port := func(key, variable, name string, number int) Port {
		if number == 0 {
			errs = append(errs, fmt.Errorf("%s: 0 is not allowed; use a fixed port from 1 to 65535", key))
		}
		if getenv(variable) == "" {
			variable = key + " in " + folder.SettingsFile
		}
		return Port{variable, name, number}
	}

	s := Ports{
		API:      port("api.port", config.EnvAPIPort, "the API", f.API.Port),
		Metrics:  port("metrics.port", config.EnvMetricsPort, "metrics", f.Metrics.Port),
		Temporal: port("temporal.port", config.EnvTemporalPort, "Temporal", f.Temporal.Port),
		Echo:     port("echo.port", config.EnvEchoPort, "the echo server", f.Echo.Port),
		UI:       Port{config.EnvUIPort, "the Web UI", defaultUIPort},
		Gateway: Gateway{
			Port:     port("gateway.port", config.EnvGatewayPort, "the gateway", f.Gateway.Port),
			Explicit: true, Host: dialHost(f.Gateway.Host), Certificate: f.Gateway.TLS.Certificate,
		},
	}

	if f.Temporal.Port+uiPortOffset <= math.MaxUint16 {
		s.UI.Number = f.Temporal.Port + uiPortOffset
	}
	s.UI.Number = cmp.Or(f.Moved[config.EnvUIPort], s.UI.Number)
	var err error
	if s.UI.Number, err = env.Port(getenv, s.UI.Setting, s.UI.Number); err != nil || len(errs) > 0 {
		return s, errors.Join(append(errs, err)...)
	}
	return s, s.checkDistinct()
}

// CheckPorts reports the ports that "egressfleet up" could not listen on.
func (f Folder) CheckPorts(ctx context.Context) error {
	ports, err := f.Ports(os.Getenv)
	if err != nil {
		return err
	}
	return ports.CheckFree(ctx)
}

// CodecOptions says where the keys that encrypt payloads are.
func (f Folder) CodecOptions() codec.Options {
	return codec.Options{Dir: f.Codec.Keys, Current: f.Codec.Current, Memory: f.Memory}
}

// dialHost returns an address of this machine on which a listener on host can be reached.
func dialHost(host string) string {
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
		return env.Loopback
	}
	return cmp.Or(host, env.Loopback)
}

// LocalURL returns the URL at which this machine reaches a listener.
func LocalURL(l config.Listen, tls config.TLS) string {
	l.Host = dialHost(l.Host)
	if tls.Certificate != "" {
		return "https://" + l.Address()
	}
	return "http://" + l.Address()
}

// LoadPoolFile returns the objects in the Pool file, which is optional.
func LoadPoolFile() ([]manifest.Entry, error) {
	entries, err := manifest.ReadFile(folder.PoolFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return entries, err
}
