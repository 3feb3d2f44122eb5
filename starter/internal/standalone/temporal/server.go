// Package temporal runs the server of tools/temporal on the database of a state directory, and connects to it.
package temporal

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/env"
	"github.com/egressfleet/egressfleet/starter/internal/logfile"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	// Namespace is the one that the server always creates.
	Namespace = "default"
	// StopTimeout is how long a server has to exit after SIGTERM.
	StopTimeout = 20 * time.Second
)

// Server describes a server, which may or may not be running.
type Server struct {
	Program string // as companion.Temporal returns it
	State   *statedir.Dir
	Port    int
	Durable bool        // a machine crash must not lose commits
	Keys    *codec.Ring // that clients encrypt payloads with; may be empty
	WebUI   *WebUI      // nil for a server without its Web UI
	// Shielded is as in child.Program.
	Shielded bool
}

// Address returns the host and port on which the server listens.
func (s Server) Address() string { return net.JoinHostPort(env.Loopback, strconv.Itoa(s.Port)) }

// Start starts the first server of a run, and waits until it responds. If the process is not nil, the caller must stop
// it, even after an error.
func (s Server) Start(ctx context.Context) (*child.Process, error) {
	if err := os.MkdirAll(s.State.Path(statedir.LogDir), statedir.DirMode); err != nil {
		return nil, err
	}

	// The server of a killed run frees its ports before its last writes, and a new one exits at once if it finds the
	// database locked.
	log := s.State.Path(statedir.LogDir, statedir.ServerLog)
	wait.While(ctx, StopTimeout, func() bool { return logfile.HasWriter(log) })
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	isNew := s.LacksDatabase(ctx)
	if isNew {
		if err := s.State.Clear(statedir.WithDatabase); err != nil {
			return nil, err
		}
	}

	program, err := s.program(ctx)
	if err != nil {
		return nil, err
	}
	process, err := child.Start(program)
	if err != nil {
		return nil, err
	}

	ctx, stop := process.Watch(ctx)
	defer stop()
	err = s.Await(ctx)
	exit, _ := errors.AsType[*child.ExitError](err)
	crashed := exit != nil && exit.Log == process.Log
	if crashed && isNew {
		// Temporal creates its tables only if the file is missing, so it could never open this unfinished one.
		err = errors.Join(err, s.State.Clear(statedir.WithDatabase))
	}
	return process, err
}

// StartAgain starts a later server of a run, and does not wait for it.
func (s Server) StartAgain(ctx context.Context) (*child.Process, error) {
	program, err := s.program(ctx)
	if err != nil {
		return nil, err
	}
	program.ContinuesLog = true
	return child.Start(program)
}

func (s Server) program(ctx context.Context) (child.Program, error) {
	args := s.args()
	environ := companion.WithAccount(serverEnv(os.Environ()), s.State.Root())
	if s.WebUI != nil {
		port, err := s.WebUI.choosePort(ctx)
		if err != nil {
			return child.Program{}, err
		}
		args = append(args, "--ui-port", strconv.Itoa(port))
		environ = append(environ, envUISecret+"="+s.WebUI.secret)
	}

	var files []*os.File
	if lock := s.State.FolderLock(); lock != nil { // so that no restore replaces the database of a server that lives on
		files = append(files, lock)
	}
	// Temporal uses the database's name both as a path and, unescaped, in a URI. No spelling of a path with #, ? or %
	// suits both, so the server runs in the state directory, and gets only the file's name.
	path, err := filepath.Abs(s.Program)
	return child.Program{
		Dir:   s.State.Root(),
		Name:  "the Temporal dev server",
		Path:  path,
		Args:  args,
		Env:   environ,
		Log:   s.State.Path(statedir.LogDir, statedir.ServerLog),
		Files: files,

		Shielded: s.Shielded,
	}, err
}

func (s Server) args() []string {
	args := []string{"fleet-server", "--port", strconv.Itoa(s.Port), "--db-filename", statedir.DatabaseFile}
	if s.Durable {
		args = append(args, "--durable")
	}
	for _, key := range proxy.SearchAttributes() {
		args = append(args, "--search-attribute", fmt.Sprintf("%s=%s", key.GetName(), key.GetValueType()))
	}
	return args
}

// serverEnv also drops the OTEL_* variables. They are meant for the worker, and Temporal does not
// start with an exporter that it lacks.
func serverEnv(environ []string) []string {
	return slices.DeleteFunc(child.Env(environ), func(line string) bool { return strings.HasPrefix(line, "OTEL_") })
}
