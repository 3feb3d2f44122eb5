package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/base/peer"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/starter/internal/env"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// Temporal holds the connection flags. Empty fields fall back to the fleet folder that chooseFleet has
// entered, then to the TEMPORAL_* variables, and then to 127.0.0.1 and EGRESSFLEET_TEMPORAL_PORT.
type Temporal struct {
	Address, Namespace string
	// Worker is nil without --config. It takes the place of a folder, and of the defaults.
	Worker *config.Config
}

// namesFleet reports whether the flags say where the fleet is, so that no folder does.
func (t Temporal) namesFleet() bool { return t.Address != "" || t.Worker != nil }

const connectTimeout = 10 * time.Second

// connect dials Temporal. Errors name the address and the setting it came from.
func connect(ctx context.Context, t Temporal) (Fleet, func(), error) {
	server, keys, err := resolveFleet(t)
	if err != nil {
		return nil, nil, err
	}
	c, err := dial(ctx, server, keys)
	if err != nil {
		return nil, nil, err
	}
	return fleet.New(c, "", fleet.WithDataConverter(keys.DataConverter())), c.Close, nil
}

// resolveFleet returns the server and the encryption keys to use.
func resolveFleet(t Temporal) (config.Server, *codec.Ring, error) {
	if running, isFolder, err := fleetdir.Current(); isFolder && !t.namesFleet() {
		if err != nil {
			return config.Server{}, nil, codedError{err, exitUnavailable}
		}
		keys, err := codec.Open(codec.Options{Dir: running.CodecKeys, Current: running.CodecCurrent, Memory: folder.Memory()})
		options := client.Options{HostPort: running.Temporal, Namespace: t.Namespace}
		server := config.Server{Options: options, From: "of this folder"}
		server.RequireOwner()
		return server, keys, err
	}
	keys, err := t.keys()
	if err != nil {
		return config.Server{}, nil, usageError{err}
	}
	server, err := resolveServer(t)
	return server, keys, err
}

func (t Temporal) keys() (*codec.Ring, error) {
	if t.Worker == nil {
		return env.Keys(os.Getenv)
	}
	return codec.Open(codec.Options{Dir: t.Worker.Codec.Keys, Current: t.Worker.Codec.Current})
}

func dial(ctx context.Context, server config.Server, keys *codec.Ring) (client.Client, error) {
	keys.Secure(&server.Options)
	server.Options.Logger = log.NewStructuredLogger(slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	c, err := server.Dial(ctx)
	if _, isStrangers := errors.AsType[*peer.StrangerError](err); isStrangers {
		err = fmt.Errorf("%w; if that is the fleet that you mean, run this command as its user; "+
			"if it is a Temporal cluster of yours, name it with --temporal-address or %s", err, envTemporalAddress)
		return nil, codedError{err, exitUnavailable}
	}
	if _, isRefused := errors.AsType[*serviceerror.PermissionDenied](err); isRefused {
		return nil, codedError{fmt.Errorf("temporal at %s (%s) refuses this command: %w",
			server.Options.HostPort, server.From, err), exitUnavailable}
	}
	if err != nil {
		return nil, codedError{fmt.Errorf("temporal at %s (%s) cannot be reached; is the fleet running? (%w)",
			server.Options.HostPort, server.From, err), exitUnavailable}
	}
	return c, nil
}

// defaultTemporal returns the settings that apply unless Temporal's own variables override them.
func defaultTemporal() (config.Temporal, error) {
	port, err := env.Port(os.Getenv, config.EnvTemporalPort, env.DefaultTemporalPort)
	return config.Temporal{
		Host: env.Loopback, Port: port, Namespace: "default", APIKeyFile: os.Getenv(config.EnvTemporalKeyFile),
	}, err
}

func resolveServer(t Temporal) (config.Server, error) {
	fallback, err := defaultTemporal()
	if err != nil {
		return config.Server{}, err
	}
	if t.Worker != nil {
		fallback = t.Worker.Temporal
	}
	server, err := fallback.Server(nil, slog.New(slog.DiscardHandler))
	if err != nil {
		return config.Server{}, err
	}
	if t.Address != "" {
		server.From = "from --temporal-address"
	}
	if !t.namesFleet() && server.IsDefault {
		server.RequireOwner()
	}
	server.Options.HostPort = cmp.Or(t.Address, server.Options.HostPort)
	server.Options.Namespace = cmp.Or(t.Namespace, server.Options.Namespace)
	return server, nil
}
