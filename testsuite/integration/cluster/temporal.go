//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"go.temporal.io/api/serviceerror"
	sdk "go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/temporalserver"
)

const (
	// frontends resolves to both servers, like a headless Kubernetes Service.
	frontends         = "temporal.cluster.test"
	frontendPort      = 7233
	temporalNamespace = "egress"
	// retention is the minimum that Temporal accepts.
	retention = "24h"
)

func serverHost(n int) string { return "127.0.0." + strconv.Itoa(11+n) }

// store returns the YAML for one Temporal database. connections is per server.
func store(name string, connections int) string {
	return fmt.Sprintf("{pluginName: postgres12, databaseName: %s, connectAddr: %q, connectProtocol: tcp, user: %s, "+
		"password: unused, maxConns: %d, maxIdleConns: %[4]d, maxConnLifetime: 1h}",
		name, net.JoinHostPort(databaseHost, databasePort), databaseUser, connections)
}

// openServers starts two servers and dials them.
func (s *suite) openServers(ctx context.Context) error {
	if err := s.mountHostsFile(); err != nil {
		return err
	}
	for n := range replicas {
		name := "temporal-" + strconv.Itoa(n+1)
		args, err := temporalserver.Config{
			Host: serverHost(n), First: serverHost(0), Shards: 16, Ports: temporalserver.DefaultPorts(),
			Main: store("temporal", 40), Visibility: store("temporal_visibility", 10),
		}.Write(s.dir, name)
		if err != nil {
			return err
		}
		s.servers[n] = program.New(s.dir, name, append([]string{s.binPath("temporal-server")}, args...)...)
		s.servers[n].Env = temporalserver.Env()
	}
	if err := s.startServers(ctx); err != nil {
		return err
	}
	var err error
	s.temporal, err = sdk.DialContext(ctx, sdk.Options{
		HostPort: fmt.Sprintf("%s:%d", frontends, frontendPort), Namespace: temporalNamespace, Logger: devserver.Quiet(),
	})
	if err != nil {
		return err
	}
	s.fleet = fleet.New(s.temporal, installation)
	return nil
}

// mountHostsFile makes frontends resolve to both servers, in this mount namespace only.
func (s *suite) mountHostsFile() error {
	text := "127.0.0.1 localhost\n"
	for n := range replicas {
		text += serverHost(n) + " " + frontends + "\n"
	}
	if err := s.write("hosts", text); err != nil {
		return err
	}
	if err := syscall.Mount(filepath.Join(s.dir, "hosts"), "/etc/hosts", "", syscall.MS_BIND, ""); err != nil {
		return fmt.Errorf("mounting over /etc/hosts: %w", err)
	}
	return nil
}

// startServers starts the servers in sequence and creates the namespace on the first. If both
// started at once on a new database, they would race to write the cluster metadata and one would
// exit.
func (s *suite) startServers(ctx context.Context) error {
	for n, server := range s.servers {
		if err := server.Start(); err != nil {
			return err
		}
		address := net.JoinHostPort(serverHost(n), strconv.Itoa(frontendPort))
		err := waitFor(ctx, startTimeout, server.Name+" serves the namespace", func(ctx context.Context) error {
			err := temporalserver.CheckNamespace(ctx, address, temporalNamespace)
			if _, unknown := errors.AsType[*serviceerror.NamespaceNotFound](err); unknown && n == 0 {
				err = s.cli(ctx, "operator", "namespace", "create", "--namespace", temporalNamespace, "--retention", retention)
			}
			if err == nil { // fails until the namespace is in the frontend's cache
				err = temporalserver.VerifyVisibilityLimit(ctx, address, temporalNamespace)
			}
			if err != nil {
				return errors.Join(err, server.Alive())
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// cli runs the temporal command.
func (s *suite) cli(ctx context.Context, args ...string) error {
	address := fmt.Sprintf("%s:%d", serverHost(0), frontendPort)
	return runCommand(ctx, nil, append([]string{
		s.binPath("temporal"), "--address", address, "--namespace", temporalNamespace,
	}, args...)...)
}

// write creates a file in the run's directory.
func (s *suite) write(name, text string) error {
	path := filepath.Join(s.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(text), 0o600)
}
