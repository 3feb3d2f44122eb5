package fleetreplay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/worker/internal/followed"
)

const dialTimeout = 10 * time.Second

// Target is the fleet to replay.
type Target struct {
	Config config.Config
	Server config.Server
	Keys   *codec.Ring
}

// FindTarget returns the fleet that a worker with these flags and this settings file would serve. file may be empty.
//
// In a fleet folder, that is the folder's own fleet. As for "egressfleet up" and the other commands there, variables
// cannot select another one; only a flag can.
func FindTarget(flags *pflag.FlagSet, file string) (Target, error) {
	dir, err := folderOf(file)
	if err != nil {
		return Target{}, err
	}
	if dir != "" {
		return folderTarget(flags, dir)
	}

	cfg, err := config.Sources{File: file, Environ: append(os.Environ(), config.NoProviders), Flags: flags}.Load()
	if err != nil && file == "" {
		return Target{}, fmt.Errorf("%w\nrun this command in a fleet folder, or name the worker's settings with "+
			"--config FILE", err)
	}
	if err != nil {
		return Target{}, err
	}
	if cfg.Standalone() {
		return Target{}, errors.New("these settings are of a gateway without Temporal, which has no workflows to replay")
	}
	server, err := cfg.Temporal.Server(nil, slog.New(slog.DiscardHandler))
	if err != nil {
		return Target{}, err
	}
	keys, err := openKeys(cfg.Codec, followed.MemoryFile(cfg, supervision.Start{}))
	return Target{Config: cfg, Server: server, Keys: keys}, err
}

// FindSettings is FindTarget for exported histories. It needs no installation, and returns no Server.
func FindSettings(flags *pflag.FlagSet, file string) (Target, error) {
	environ := append(os.Environ(), config.NoProviders, config.EnvPrefix+"INSTALLATION=exported")
	cfg, err := config.Sources{File: file, Environ: environ, Flags: flags}.Load()
	if err != nil {
		return Target{}, err
	}
	keys, err := codec.Open(codec.Options{Dir: cfg.Codec.Keys, Current: cfg.Codec.Current})
	return Target{Config: cfg, Keys: keys}, err
}

// folderOf returns the fleet folder that a settings file belongs to, or "".
//
// Without a file, it looks where the CLI does: in the working directory, and then in each parent unless
// TEMPORAL_ADDRESS names a fleet.
func folderOf(settingsFile string) (string, error) {
	if settingsFile != "" {
		dir := filepath.Dir(settingsFile)
		_, isFolder, _ := fleetdir.RunningIn(dir) // folderTarget reports the error
		if !isFolder || filepath.Base(settingsFile) != fleetdir.SettingsFile {
			return "", nil
		}
		return dir, nil
	}

	found, _ := fleetdir.Find()
	usesVariable := !found.IsWorkingDir && os.Getenv("TEMPORAL_ADDRESS") != ""
	switch {
	case !found.HasState || usesVariable:
		return "", nil
	case found.IsForeign:
		return "", fmt.Errorf("the fleet folder %s belongs to another user; if you trust it, run the command there",
			found.Dir)
	default:
		return found.Dir, nil
	}
}

// folderTarget takes the address and the keys from the running fleet. The settings file would not do: variables can
// give "up" another port and other keys, and "run" moves ports that are taken.
func folderTarget(flags *pflag.FlagSet, dir string) (Target, error) {
	running, _, err := fleetdir.RunningIn(dir)
	if errors.Is(err, fleetdir.ErrNotRunning) { // another fleet may have taken its port since
		return Target{}, errors.New("the fleet of this folder is not running, so its Temporal cannot be read; " +
			`start it with "egressfleet up" of the release that it last ran on`)
	}
	if err != nil {
		return Target{}, err
	}
	if running.CodecKeys != "" && !filepath.IsAbs(running.CodecKeys) {
		running.CodecKeys = filepath.Join(dir, running.CodecKeys)
	}

	host, port, err := net.SplitHostPort(running.Temporal)
	if err != nil {
		return Target{}, fmt.Errorf("%s: the address of Temporal: %w", filepath.Join(dir, fleetdir.RunningFile), err)
	}

	// The running fleet takes the place of the environment: it overrides the file, and flags override it.
	environ := []string{
		config.EnvPrefix + "INSTALLATION=" + running.Installation,
		config.EnvPrefix + "TEMPORAL_HOST=" + host,
		config.EnvTemporalPort + "=" + port,
		config.EnvPrefix + "TEMPORAL_NAMESPACE=" + client.DefaultNamespace,
		config.EnvCodecKeys + "=" + running.CodecKeys,
		config.EnvCodecCurrent + "=" + running.CodecCurrent,
		config.NoProviders,
	}
	cfg, err := config.Sources{File: filepath.Join(dir, fleetdir.SettingsFile), Environ: environ, Flags: flags}.Load()
	if err != nil {
		return Target{}, err
	}
	server := config.Server{
		Options: client.Options{HostPort: cfg.Temporal.Address(), Namespace: cfg.Temporal.Namespace},
		From:    "of the fleet folder",
	}
	if server.Options.HostPort == running.Temporal {
		server.RequireOwner()
	} else {
		server.From = "from the command line"
	}
	keys, err := openKeys(cfg.Codec, filepath.Join(dir, fleetdir.MemoryFile))
	return Target{Config: cfg, Server: server, Keys: keys}, err
}

// openKeys ignores the same stray files among the keys as the running worker, which has noted its keys in memoryFile.
func openKeys(cfg config.Codec, memoryFile string) (*codec.Ring, error) {
	memory, _ := reload.LoadMemory(memoryFile) // without it, such a file is reported
	return codec.Open(codec.Options{Dir: cfg.Keys, Current: cfg.Current, Memory: memory})
}

func (t Target) String() string {
	return fmt.Sprintf("installation %s in namespace %s of Temporal at %s (%s)",
		t.Config.Installation, t.Server.Options.Namespace, t.Server.Options.HostPort, t.Server.From)
}

// Dial connects to the target's Temporal. Unlike a worker, it does not wait for one that is down.
func (t Target) Dial(ctx context.Context) (client.Client, error) {
	server := t.Server
	server.Options.Logger = log.NewStructuredLogger(slog.New(slog.DiscardHandler))
	dialCtx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	temporal, err := server.Dial(dialCtx)
	if err != nil && ctx.Err() != nil {
		return nil, errInterrupted
	}
	if err != nil {
		return nil, fmt.Errorf("cannot connect to Temporal at %s: %w", server.Options.HostPort, err)
	}
	return temporal, nil
}
