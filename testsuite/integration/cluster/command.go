//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/bench/create"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

// runWithCluster starts only the Temporal servers and their database, then runs a command with
// their addresses in its environment, as in `cluster bin/bench create`.
func runWithCluster(ctx context.Context, out io.Writer, argv []string) (passed bool, err error) {
	s := &suite{out: os.Stderr, start: time.Now(), dir: os.Getenv(envDir)}
	if s.root, err = devserver.Root(); err != nil {
		return false, err
	}
	for _, open := range []func(context.Context) error{s.openDatabase, s.openServers} {
		if err := open(ctx); err != nil {
			return false, err
		}
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...) //nolint:gosec // the user's command
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.root, out, os.Stderr
	cmd.Env = append(os.Environ(),
		create.EnvTemporal+"="+frontends+":"+strconv.Itoa(frontendPort), create.EnvNamespace+"="+temporalNamespace,
		fmt.Sprintf("%s=server=%d,%d database=%d", create.EnvProcesses,
			s.servers[0].PID(), s.servers[1].PID(), s.database.PID()))
	if err := cmd.Run(); err != nil {
		return false, fmt.Errorf("%v: %w", argv, err)
	}
	return true, nil
}
