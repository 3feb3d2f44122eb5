package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/contrib/envconfig"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/reload"
)

// Server holds the resolved options for connecting to Temporal.
type Server struct {
	Options client.Options // address, namespace, TLS and credentials
	// From describes the source of the address, for messages.
	From string
	// Files are the credentials that are reloaded.
	Files []reload.File
}

// Server resolves the connection options. The TEMPORAL_* variables and the profile file override
// t. The client certificate and API key files are reloaded on change, and reload errors go to
// log. A nil environment means the process environment. Errors never contain credentials.
func (t Temporal) Server(environment envconfig.EnvLookup, log *slog.Logger) (Server, error) {
	profile, err := loadProfile(environment)
	if err != nil {
		return Server{}, fmt.Errorf("the TEMPORAL_* variables or their profile file: %w", err)
	}
	options, err := profile.ToClientOptions(envconfig.ToClientOptionsRequest{})
	if err != nil {
		return Server{}, fmt.Errorf("the TEMPORAL_* variables or their profile file: %w", err)
	}
	from := "from TEMPORAL_ADDRESS or the profile file"
	if options.HostPort == "" {
		from = "from temporal.host and temporal.port, " + EnvTemporalPort + "; TEMPORAL_ADDRESS is not set"
	}
	options.HostPort = cmp.Or(options.HostPort, t.Address())
	options.Namespace = cmp.Or(options.Namespace, t.Namespace)
	s := Server{Options: options, From: from}
	if err := t.reloadCredentials(&s, profile, log); err != nil {
		return Server{}, err
	}
	return s, nil
}

const maxProfileBytes = 1 << 20

// loadProfile is envconfig's loader, with a limit on each file that envconfig would read whole.
func loadProfile(environment envconfig.EnvLookup) (profile envconfig.ClientConfigProfile, err error) {
	if environment == nil {
		environment = envconfig.EnvLookupOS
	}
	path, _ := environment.LookupEnv("TEMPORAL_CONFIG_FILE")
	text, err := limitfile.Read(cmp.Or(path, envconfig.DefaultConfigFilePath()), maxProfileBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return profile, err
	}
	profile, err = envconfig.LoadClientConfigProfile(envconfig.LoadClientConfigProfileOptions{
		EnvLookup: environment, ConfigFileData: append(text, '\n'), // empty data would mean "read the file"
	})
	if err != nil || profile.TLS == nil || profile.TLS.Disabled {
		return profile, err
	}
	return profile, limitTLSFiles(profile.TLS)
}

// limitTLSFiles leaves errors other than the size to envconfig.
func limitTLSFiles(c *envconfig.ClientConfigTLS) error {
	for _, path := range []string{c.ClientCertPath, c.ClientKeyPath} {
		if _, err := limitfile.Read(path, limitfile.MaxPEM); limitfile.IsTooLarge(err) {
			return err
		}
	}
	roots, err := limitfile.Read(c.ServerCACertPath, limitfile.MaxPEM)
	if limitfile.IsTooLarge(err) {
		return err
	}
	if len(roots) > 0 && len(c.ServerCACertData) == 0 { // a pipe can be read only once
		c.ServerCACertPath = ""
		c.ServerCACertData = roots
	}
	return nil
}
