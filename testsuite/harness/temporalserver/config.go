// Package temporalserver configures and runs the server built by tools/temporal-server, for
// suites that need a production server instead of the development server.
package temporalserver

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"text/template"
)

// Env returns the environment that a server needs. It keeps the server from contacting Temporal's
// makers to check for a new version.
func Env() []string { return []string{"TEMPORAL_VERSION_CHECK_DISABLED=1"} }

// Config configures one server that runs all four Temporal services.
type Config struct {
	Host string // listen address
	// First is the host of the cluster's first server. It must be the same for all servers, or
	// each would overwrite the address in the cluster metadata.
	First  string
	Shards int
	Ports  Ports
	// Main and Visibility configure the stores, as YAML flow mappings.
	Main, Visibility string
}

// Ports lists the ports of the frontend, matching, history and worker services, in that order.
type Ports struct{ RPC, Membership [4]int }

// DefaultPorts returns the ports used in Temporal's examples.
func DefaultPorts() Ports {
	return Ports{RPC: [4]int{7233, 7235, 7234, 7239}, Membership: [4]int{6933, 6935, 6934, 6939}}
}

const configYAML = `log: {stdout: true, level: warn}
persistence:
  defaultStore: default
  visibilityStore: visibility
  numHistoryShards: {{.Shards}}
  datastores:
    default: {sql: {{.Main}}}
    visibility: {sql: {{.Visibility}}}
global:
  membership: {maxJoinDuration: 30s, broadcastAddress: {{.Host}}}
services:
{{- range $n, $name := names}}
  {{$name}}:
    rpc: {grpcPort: {{index $.Ports.RPC $n}}, membershipPort: {{index $.Ports.Membership $n}}, bindOnIP: {{$.Host}}}
{{- end}}
clusterMetadata:
  enableGlobalNamespace: false
  failoverVersionIncrement: 10
  masterClusterName: active
  currentClusterName: active
  clusterInformation:
    active:
      {enabled: true, initialFailoverVersion: 1, rpcName: frontend, rpcAddress: "{{.First}}:{{index .Ports.RPC 0}}"}
dcRedirectionPolicy: {policy: noop}
`

func serviceNames() []string { return []string{"frontend", "matching", "history", "worker"} }

var configTemplate = template.Must(template.New("").Funcs(template.FuncMap{"names": serviceNames}).Parse(configYAML))

// Write writes the configuration into a folder below dir, and returns the arguments that
// start a server with it.
func (c Config) Write(dir, name string) (args []string, err error) {
	var out strings.Builder
	if err := configTemplate.Execute(&out, c); err != nil {
		return nil, err
	}
	const environment = "production"
	folder := filepath.Join(dir, name)
	err = errors.Join(os.MkdirAll(folder, 0o700),
		os.WriteFile(filepath.Join(folder, environment+".yaml"), []byte(out.String()), 0o600))
	return []string{"--root", dir, "--config", name, "--env", environment, "--allow-no-auth", "start"}, err
}
