package gateway

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// withProfile makes an unstarted worker write name.cpu and name.mem, if profiles were requested.
// The release binary has no profiler, so this builds one with testdata/profile.go added. Either
// way, stop ends the worker.
func withProfile(ctx context.Context, worker *program.Program, name string) (stop func() error, err error) {
	dir := os.Getenv(runner.ProfileEnv)
	if dir == "" {
		return func() error { return worker.Kill() }, nil // the worker has no process to bind yet
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	worker.Argv[0] = filepath.Join(dir, "worker")
	worker.Env = append(worker.Env, "PROFILE_PREFIX="+filepath.Join(dir, name))
	build := exec.CommandContext(ctx, "go", "build", "-buildvcs=false", //nolint:gosec // a path chosen by the user
		"-overlay", "testsuite/bench/gateway/testdata/overlay.json", "-o", worker.Argv[0], "./worker/egressfleet-worker")
	if build.Dir, err = devserver.Root(); err != nil {
		return nil, err
	}
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("building a worker with a profiler: %w\n%s", err, out)
	}
	return func() error {
		if err := worker.Alive(); err != nil {
			return err
		}
		defer func() { _ = worker.Kill() }()
		if err := syscall.Kill(worker.PID(), syscall.SIGUSR1); err != nil {
			return err
		}
		for worker.Alive() == nil {
			if err := sleep.For(ctx, 50*time.Millisecond); err != nil {
				return err
			}
		}
		return nil
	}, nil
}
