package dev

import (
	"encoding/json"
	"net/http"
	"os"

	"go.yaml.in/yaml/v4"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/starter/internal/env"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/recorder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/temporal"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// workerEnv returns the variables that the worker inherits.
func workerEnv(environ []string) []string {
	return child.Env(environ, "CODEC_", "SECRET_", "SECRETS_DIR=", "GATEWAY_")
}

// writeConfig writes the worker's configuration and, unless --providers is set, a providers file
// with one local provider.
func (s *Settings) writeConfig(state *statedir.Dir) error {
	type m = map[string]any
	worker := m{
		"installation": statedir.DevInstallation, "roles": []string{"worker", "api", "gateway"},
		"providersFile": s.providersPath(state),
		"temporal": m{
			"host": env.Loopback, "port": s.Temporal.Number, "namespace": temporal.Namespace, "ui": "http://" + s.UI.Address(),
		},
		"api": m{"host": env.Loopback, "port": s.API.Number}, "metrics": m{"host": env.Loopback, "port": s.Metrics.Number},
		"echo": m{"port": s.Echo.Number},
		// A short grace period keeps Ctrl-C prompt while a browser holds idle tunnels.
		"gateway": m{
			"port": s.Gateway.Number, "allowPrivateTargets": privateTargets(state), "shutdownGrace": "1s",
			"sites": []m{
				{"match": "*", "banStatus": []int{http.StatusForbidden}},
				// The demo requests the fleet's own API.
				{"match": env.Loopback, "rate": 0, "robots": "ignore", "pauseStatus": []int{}},
			},
		},
		// Local polls are cheap, and short intervals give a developer quick feedback.
		"steadyPoll": "5s",
		"drift":      m{"interval": "10s"}, "check": m{"interval": "15s"}, "gc": m{"interval": "1m"},
	}
	if err := writeYAML(state.Path(statedir.WorkerFile), worker); err != nil || s.providers != "" {
		return err
	}
	own := recorder.OwnProvider(state)
	var block m
	if err := json.Unmarshal(own.Block, &block); err != nil {
		return err
	}
	return writeYAML(state.Path(statedir.ProvidersFile), m{"providers": []m{{
		"name": own.Name, "type": own.Type, own.Type: block,
	}}})
}

// privateTargets returns the value of gateway.allowPrivateTargets. A new folder allows only loopback. Releases up to
// 0.7.0 allowed every private address, and a folder that one of them has used goes on doing so.
func privateTargets(state *statedir.Dir) string {
	previous := config.Sources{File: state.Path(statedir.WorkerFile)}
	text, err := previous.ReadFile()
	if err != nil || config.IsBlank(text) {
		return target.LoopbackName
	}
	version, _ := previous.Parse(text) // a fault in another setting does not matter
	if version.Gateway.AllowPrivateTargets == target.AllowLoopback {
		return target.LoopbackName
	}
	return "true"
}

const generatedHeader = "# Written by \"egressfleet dev\" at every start; changes are lost.\n"

func writeYAML(path string, value any) error {
	text, err := yaml.Dump(value, yaml.WithQuotePreference(yaml.QuoteLegacy))
	if err != nil {
		return err
	}
	return os.WriteFile(path, append([]byte(generatedHeader), text...), statedir.FileMode)
}
