package up

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/control"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/sockets"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/temporal"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// snapshot has the settings of a folder as they were at a start or a restart. It does not change.
type snapshot struct {
	folder   settings.Folder
	ports    settings.Ports
	temporal temporal.Server
	worker   string // the program
}

// readPorts returns the ports of cfg, unless its providers file still has placeholders.
func readPorts(cfg settings.Folder) (settings.Ports, error) {
	if err := folder.CheckEdited(cfg.ProvidersFile); err != nil && !cfg.HasLastGoodProviders() {
		return settings.Ports{}, err
	}
	return cfg.Ports(os.Getenv)
}

// firstSnapshot finds the keys and the programs for a start. It reports all that are missing, and every busy port.
func firstSnapshot(
	ctx context.Context, state *statedir.Dir, cfg settings.Folder, ports settings.Ports,
) (*snapshot, error) {
	keys, keysErr := codec.Open(cfg.CodecOptions())
	program, temporalErr := companion.Temporal(ctx)
	worker, workerErr := companion.Worker()
	server := temporal.Server{
		Program: program, State: state, Port: ports.Temporal.Number, Durable: true, Keys: keys, WebUI: temporal.NewWebUI(),
	}
	server.WebUI.AdmitTokens(cfg.API.TokensFile)
	err := errors.Join(keysErr, ports.CheckFree(ctx), temporalErr, workerErr)
	return &snapshot{folder: cfg, ports: ports, temporal: server, worker: worker}, err
}

// reload returns the snapshot that follows s at a restart.
//
// The new worker decides whether the settings are valid. It may be of a later release, with settings that this process
// does not know.
func (s *snapshot) reload(ctx context.Context, request control.Restart) (*snapshot, error) {
	cfg, _ := settings.LoadFolder(os.Environ())
	cfg = cfg.WithPorts(s.folder.Moved)
	if err := checkWith(ctx, request.Worker, cfg); err != nil {
		return nil, err
	}
	if again, _ := settings.LoadFolder(os.Environ()); !bytes.Equal(again.Text, cfg.Text) {
		return nil, fmt.Errorf("%s has just changed; try again", folder.SettingsFile)
	}
	if err := cfg.CheckSecretsDir(s.folder); err != nil {
		return nil, err
	}
	ports, err := readPorts(cfg)
	if err != nil {
		return nil, err
	}
	keys, err := codec.Open(cfg.CodecOptions())
	if err != nil {
		return nil, err
	}
	server := s.temporal
	server.Program = request.Temporal
	server.Port = ports.Temporal.Number
	server.Keys = keys
	return &snapshot{folder: cfg, ports: ports, temporal: server, worker: request.Worker}, nil
}

// checkWith has a worker validate the settings file.
func checkWith(ctx context.Context, worker string, cfg settings.Folder) error {
	ctx, cancel := wait.WithTimeout(ctx, child.StartTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, worker, "check", "--config", folder.SettingsFile)
	// From that directory, the check learns which budgets are in force already.
	cmd.Env = append(slices.Clone(cfg.Environ), config.EnvGatewayStateDir+"="+filepath.Dir(folder.MemoryFile))
	cmd.WaitDelay = wait.CallTimeout
	output, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}
	if problem := strings.TrimSpace(string(output)); problem != "" {
		return errors.New(strings.TrimPrefix(problem, "egressfleet-worker: "))
	}
	return fmt.Errorf("%s: %w", worker, err)
}

func (s *snapshot) supervisorConfig() supervisor.Config {
	environ := slices.Clone(s.folder.Environ)
	if s.folder.Temporal.UI == "" {
		environ = append(environ, config.EnvPrefix+"TEMPORAL_UI=http://"+s.ports.UI.Address())
	}
	if s.folder.Gateway.StateDir == "" {
		environ = append(environ, config.EnvGatewayStateDir+"="+s.temporal.State.Path(statedir.GatewayDir))
	}
	worker := supervisor.Worker{
		Program:        s.worker,
		SettingsFile:   folder.SettingsFile,
		Settings:       s.folder.Text,
		Applied:        s.folder.Applied,
		Failed:         s.folder.Failed,
		MemoryFile:     folder.MemoryFile,
		IgnoresMemory:  s.folder.Memory == nil,
		Environ:        environ,
		Sockets:        s.workerPorts(),
		ProblemsSocket: control.ProblemsSocket,
		RunsSocket:     fleetdir.RunsSocket,
		LivenessURL:    settings.LocalURL(s.folder.Metrics, config.TLS{}) + "/healthz",
		Shielded:       s.temporal.Shielded,
	}
	return supervisor.Config{Temporal: s.temporal, Worker: worker, Ports: s.ports}
}

// workerPorts returns the ports that the worker serves.
func (s *snapshot) workerPorts() []sockets.Port {
	port := func(addr config.Listen, p settings.Port) sockets.Port {
		return sockets.Port{Listen: addr, Name: p.Name, Setting: p.Setting}
	}
	return []sockets.Port{
		port(s.folder.Gateway.Listen, s.ports.Gateway.Port),
		port(s.folder.API.Listen, s.ports.API),
		port(s.folder.Metrics, s.ports.Metrics),
		port(s.folder.Echo.Listen(), s.ports.Echo),
	}
}

func (s *snapshot) running() fleetdir.Running {
	return fleetdir.Running{
		PID: os.Getpid(), Temporal: s.temporal.Address(), API: settings.LocalURL(s.folder.API.Listen, s.folder.API.TLS),
		CodecKeys: s.folder.Codec.Keys, CodecCurrent: s.folder.Codec.Current, Version: telemetry.Version(),
		TakesRuns: true, GuardsTemporal: true, Installation: s.folder.Installation,
	}
}
