package config

import (
	"cmp"
	"fmt"
	"log/slog"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/contrib/envconfig"
)

// Server holds the resolved options for connecting to Temporal.
type Server struct {
	Options client.Options // address, namespace, TLS and credentials
	// From describes the source of the address, for messages.
	From string
}

// Server resolves the connection options. The TEMPORAL_* variables and the profile file override
// t. The client certificate and API key files are reloaded on change, and reload errors go to
// log. A nil environment means the process environment. Errors never contain credentials.
func (t Temporal) Server(environment envconfig.EnvLookup, log *slog.Logger) (Server, error) {
	profile, err := envconfig.LoadClientConfigProfile(envconfig.LoadClientConfigProfileOptions{EnvLookup: environment})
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
	if err := t.reloadCredentials(&options, profile, log); err != nil {
		return Server{}, err
	}
	return Server{Options: options, From: from}, nil
}
