package folder

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// fleet is the folder that `init` writes for the provider local, with free ports.
type fleet struct {
	dir string
	cli string
	env []string
	up  *program.Process // nil until start
}

// create writes the folder. The caller must call close, even after an error.
func (f *fleet) create(ctx context.Context, replicas int) error {
	root, err := devserver.Root()
	if err != nil {
		return err
	}
	f.cli = filepath.Join(root, "bin", "egressfleet")
	// The usual temporary directory may be in memory, where nothing counts as written.
	f.dir, err = os.MkdirTemp(filepath.Join(root, "bin"), "bench-folder-")
	if err != nil {
		return err
	}
	f.env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + f.dir}
	for _, name := range []string{
		config.EnvAPIPort, config.EnvMetricsPort, config.EnvTemporalPort, config.EnvUIPort, config.EnvEchoPort,
		config.EnvGatewayPort,
	} {
		port, err := ports.Take()
		if err != nil {
			return err
		}
		f.env = append(f.env, name+"="+strconv.Itoa(port))
	}
	if err := f.run(ctx, "init", "--provider", "local", "--agent", "BenchBot"); err != nil {
		return err
	}

	port, err := ports.Take()
	if err != nil {
		return err
	}
	file := filepath.Join(f.dir, "pool.yaml")
	pool, err := os.ReadFile(file) //nolint:gosec // a file of this fixture
	if err != nil {
		return err
	}
	pool = regexp.MustCompile(`replicas: \d+`).ReplaceAll(pool, fmt.Append(nil, "replicas: ", replicas))
	pool = regexp.MustCompile(`port: \d+`).ReplaceAll(pool, fmt.Append(nil, "port: ", port))
	return os.WriteFile(file, pool, 0o600) //nolint:gosec // the same file
}

func (f *fleet) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, f.cli, args...) //nolint:gosec // our own program
	cmd.Dir = f.dir
	cmd.Env = f.env
	return cmd
}

func (f *fleet) run(ctx context.Context, args ...string) error {
	if out, err := f.command(ctx, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("egressfleet %s: %w\n%s", args[0], err, out)
	}
	return nil
}

// start runs `up` until its Pool is ready.
func (f *fleet) start(ctx context.Context) (err error) {
	cmd := f.command(context.WithoutCancel(ctx), "up")
	f.up, err = program.StartWithLogFile("up", cmd, filepath.Join(f.dir, "up.log"))
	if err != nil {
		return err
	}
	return f.up.WaitUntil(ctx, program.StartTimeout, func(context.Context) error {
		if !strings.Contains(f.up.LogTail(), "egressfleet is ready") {
			return errors.New("the fleet is not ready")
		}
		return nil
	})
}

// close keeps the folder if its proxies could not be deleted.
func (f *fleet) close(ctx context.Context) error {
	if f.dir == "" {
		return nil
	}
	if err := f.run(context.WithoutCancel(ctx), "down"); err != nil {
		return err
	}
	return os.RemoveAll(f.dir)
}

// processes returns those that work in the folder: `up`, the worker and Temporal.
func (f *fleet) processes() (pids []int, _ error) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", f.up.PID()))
	for _, list := range lists {
		text, _ := os.ReadFile(list) //nolint:gosec // a /proc path, whose thread may have ended
		for field := range strings.FieldsSeq(string(text)) {
			pid, err := strconv.Atoi(field)
			if err != nil {
				return nil, err
			}
			pids = append(pids, pid)
		}
	}
	if len(pids) != 2 {
		return nil, fmt.Errorf("up has %d children, want the worker and Temporal", len(pids))
	}
	return append(pids, f.up.PID()), nil
}
