package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/contrib/envconfig"
	"google.golang.org/grpc"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/peer"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/reload"
)

// Server holds the resolved options for connecting to Temporal.
type Server struct {
	Options client.Options // address, namespace, TLS and credentials
	// From describes the source of the address, for messages.
	From string
	// Files are the credentials that are reloaded.
	Files []reload.File
	// IsDefault is set unless Temporal's own variables or its profile file have named the address.
	IsDefault bool

	requiresOwner bool
}

// RequireOwner makes s refuse a server on this machine that another user runs. It is for the Temporal that comes with
// egressfleet, whose port anyone can take while it is down. A cluster may well run as a user of its own.
func (s *Server) RequireOwner() {
	s.requiresOwner = true
	connection := &s.Options.ConnectionOptions
	connection.DialOptions = append(connection.DialOptions, grpc.WithContextDialer(peer.DialOwn))
}

// Dial connects to the server. If RequireOwner is the reason for a failure, the error is a *peer.StrangerError.
func (s Server) Dial(ctx context.Context) (client.Client, error) {
	connection := &s.Options.ConnectionOptions
	connection.DialOptions = append(slices.Clip(connection.DialOptions), EscapeWorkflowIDs())
	c, err := client.DialContext(ctx, s.Options)
	if err == nil || !s.requiresOwner {
		return c, err
	}

	// gRPC keeps only the text of a dialer's error.
	conn, dialErr := peer.DialOwn(ctx, s.Options.HostPort)
	if dialErr == nil {
		_ = conn.Close()
	}
	if stranger, ok := errors.AsType[*peer.StrangerError](dialErr); ok {
		return nil, stranger
	}
	return nil, err
}

// Server resolves the connection options. The TEMPORAL_* variables and the profile file override
// t. The client certificate and API key files are reloaded on change, and reload errors go to
// log. A nil environment means the process environment. Errors never contain credentials.
func (t Temporal) Server(environment envconfig.EnvLookup, log *slog.Logger) (Server, error) {
	profile, err := loadProfile(environment)
	if err != nil {
		return Server{}, fmt.Errorf("the TEMPORAL_* variables or their profile file: %w", err)
	}
	options, err := clientOptions(profile)
	if err != nil {
		return Server{}, fmt.Errorf("the TEMPORAL_* variables or their profile file: %w", err)
	}
	isDefault := options.HostPort == ""
	from := "from TEMPORAL_ADDRESS or the profile file"
	if isDefault {
		from = "from temporal.host and temporal.port, " + EnvTemporalPort + "; TEMPORAL_ADDRESS is not set"
	}
	options.HostPort = cmp.Or(options.HostPort, t.Address())
	options.Namespace = cmp.Or(options.Namespace, t.Namespace)
	s := Server{Options: options, From: from, IsDefault: isDefault}
	if err := t.reloadCredentials(&s, profile, log); err != nil {
		return Server{}, err
	}
	return s, nil
}

const maxProfileBytes = 1 << 20

// loadProfile is envconfig's loader, with a limit on the file, which envconfig would read whole.
func loadProfile(environment envconfig.EnvLookup) (profile envconfig.ClientConfigProfile, err error) {
	if environment == nil {
		environment = envconfig.EnvLookupOS
	}
	path, _ := environment.LookupEnv("TEMPORAL_CONFIG_FILE")
	text, err := limitfile.Read(cmp.Or(path, envconfig.DefaultConfigFilePath()), maxProfileBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return profile, err
	}
	text = append(plaintext.Decode(text), '\n') // empty data would mean "read the file"
	return envconfig.LoadClientConfigProfile(envconfig.LoadClientConfigProfileOptions{
		EnvLookup: environment, ConfigFileData: text,
	})
}

// clientOptions leaves the paths in the caller's profile, from which the client certificate is reloaded.
func clientOptions(profile envconfig.ClientConfigProfile) (client.Options, error) {
	if profile.TLS != nil && !profile.TLS.Disabled {
		profile.TLS = new(*profile.TLS)
		if err := readTLSFiles(profile.TLS); err != nil {
			return client.Options{}, err
		}
	}
	return profile.ToClientOptions(envconfig.ToClientOptionsRequest{})
}

// readTLSFiles puts the text of each file in the place of its path. It leaves errors other than the size to envconfig.
func readTLSFiles(c *envconfig.ClientConfigTLS) error {
	certificate, certificateErr := keypair.ReadPEM(c.ClientCertPath)
	key, keyErr := keypair.ReadPEM(c.ClientKeyPath)
	roots, rootsErr := keypair.ReadPEM(c.ServerCACertPath)
	for _, err := range []error{certificateErr, keyErr, rootsErr} {
		if limitfile.IsTooLarge(err) {
			return err
		}
	}

	hasPairData := len(c.ClientCertData) > 0 || len(c.ClientKeyData) > 0
	if len(certificate) > 0 && len(key) > 0 && !hasPairData {
		c.ClientCertPath = ""
		c.ClientKeyPath = ""
		c.ClientCertData = certificate
		c.ClientKeyData = key
	}
	if len(roots) > 0 && len(c.ServerCACertData) == 0 { // a pipe can be read only once
		c.ServerCACertPath = ""
		c.ServerCACertData = roots
	}
	return nil
}
