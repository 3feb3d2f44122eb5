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
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

// Agent is the name of a Fleet's crawler in robots.txt.
const Agent = "BenchBot"

// Fleet is a folder that `init` writes, with free ports.
type Fleet struct {
	Dir string
	Env []string // of its commands
	// MaxFiles limits the open files of its commands and their children, unless it is 0.
	MaxFiles int

	cli string
	up  *program.Process // nil until Start
}

// Create writes the folder with some flags of `init`. The caller must call Close, even after an error.
func (f *Fleet) Create(ctx context.Context, flags ...string) error {
	root, err := devserver.Root()
	if err != nil {
		return err
	}
	f.cli = filepath.Join(root, "bin", "egressfleet")
	// The usual temporary directory may be in memory, where nothing counts as written.
	f.Dir, err = os.MkdirTemp(filepath.Join(root, "bin"), "bench-folder-")
	if err != nil {
		return err
	}
	f.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + f.Dir}
	for _, name := range []string{
		config.EnvAPIPort, config.EnvMetricsPort, config.EnvTemporalPort, config.EnvUIPort, config.EnvEchoPort,
		config.EnvGatewayPort,
	} {
		port, err := ports.Take()
		if err != nil {
			return err
		}
		f.Env = append(f.Env, name+"="+strconv.Itoa(port))
	}
	return f.Run(ctx, append([]string{"init", "--agent", Agent}, flags...)...)
}

// CreateLocal is Create with a Pool of the provider local.
func (f *Fleet) CreateLocal(ctx context.Context, replicas int) error {
	if err := f.Create(ctx, "--provider", "local"); err != nil {
		return err
	}
	port, err := ports.Take()
	if err != nil {
		return err
	}
	file := filepath.Join(f.Dir, "pool.yaml")
	pool, err := os.ReadFile(file) //nolint:gosec // a file of this fixture
	if err != nil {
		return err
	}
	pool = regexp.MustCompile(`replicas: \d+`).ReplaceAll(pool, fmt.Append(nil, "replicas: ", replicas))
	pool = regexp.MustCompile(`port: \d+`).ReplaceAll(pool, fmt.Append(nil, "port: ", port))
	return os.WriteFile(file, pool, 0o600) //nolint:gosec // the same file
}

// Command returns egressfleet with arguments, in the folder.
func (f *Fleet) Command(ctx context.Context, args ...string) *exec.Cmd {
	argv := append([]string{f.cli}, args...)
	if f.MaxFiles > 0 {
		argv = append([]string{"prlimit", fmt.Sprint("--nofile=", f.MaxFiles)}, argv...)
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...) //nolint:gosec // our own program
	cmd.Dir = f.Dir
	cmd.Env = f.Env
	return cmd
}

// Run runs a Command, which must succeed.
func (f *Fleet) Run(ctx context.Context, args ...string) error {
	if out, err := f.Command(ctx, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("egressfleet %s: %w\n%s", args[0], err, out)
	}
	return nil
}

// Start runs `up` until its Pool is ready.
func (f *Fleet) Start(ctx context.Context) (err error) {
	cmd := f.Command(context.WithoutCancel(ctx), "up")
	f.up, err = program.StartWithLogFile("up", cmd, filepath.Join(f.Dir, "up.log"))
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

// Close keeps the folder if its proxies could not be deleted.
func (f *Fleet) Close(ctx context.Context) error {
	if f.Dir == "" {
		return nil
	}
	if err := f.Run(context.WithoutCancel(ctx), "down"); err != nil {
		return err
	}
	return os.RemoveAll(f.Dir)
}

// processes returns those that work in the folder: `up`, the worker and Temporal.
func (f *Fleet) processes() (pids []int, _ error) {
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

// Worker returns what the worker of a started Fleet has used.
func (f *Fleet) Worker() (usage.Usage, error) {
	pids, err := f.processes()
	if err != nil {
		return usage.Usage{}, err
	}
	for _, pid := range pids {
		name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
		if strings.HasPrefix(string(name), "egressfleet-") {
			return usage.Of(pid)
		}
	}
	return usage.Usage{}, errors.New("up has no worker")
}
