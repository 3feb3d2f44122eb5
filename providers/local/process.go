package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/stopsignal"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// File descriptors that a proxy process inherits after stdin, stdout and stderr.
const (
	listenerFD = 3 + iota // bound by the parent, so that no connection is ever refused
	aliveFD               // the alive file, already locked by the parent
	readyFD               // the child writes one byte once it is serving
)

// system implements machine with the real operating system.
type system struct {
	executable string
	readyWait  time.Duration // timeout for a process to become ready
	exitWait   time.Duration // timeout for a process to exit after each signal
}

func newSystem(executable string) system {
	return system{executable: executable, readyWait: 10 * time.Second, exitWait: 5 * time.Second}
}

func (system) listen(ctx context.Context, endpoint netip.AddrPort) (*os.File, error) {
	var cfg net.ListenConfig
	cfg.SetMultipathTCP(false) // any child can use a plain TCP socket
	l, err := cfg.Listen(ctx, "tcp4", endpoint.String())
	if err != nil {
		return nil, err
	}
	defer func() { _ = l.Close() }() // File duplicates the descriptor, which keeps the socket open
	tcp, ok := l.(*net.TCPListener)
	if !ok {
		return nil, fmt.Errorf("listener is a %T", l)
	}
	return tcp.File()
}

// start requires the caller to hold the lock on dir.
func (s system) start(ctx context.Context, dir string, listener *os.File) error {
	alive, err := s.lockAlive(ctx, dir)
	if err != nil {
		return err
	}
	// The child shares the lock. Close the parent's copy so that the child's exit releases it.
	defer func() { _ = alive.Close() }()
	running, err := s.spawn(ctx, dir, listener, alive)
	if !running {
		// Unlock explicitly: a concurrently forked child holds a copy of the descriptor until it
		// execs.
		_ = syscall.Flock(int(alive.Fd()), syscall.LOCK_UN)
	}
	return err
}

// spawn starts the process and reports whether it may still be running, even on error.
func (s system) spawn(ctx context.Context, dir string, listener, alive *os.File) (running bool, err error) {
	log, err := openLog(dir)
	if err != nil {
		return false, err
	}
	defer func() { _ = log.Close() }()
	ready, readyWriter, err := os.Pipe()
	if err != nil {
		return false, err
	}
	defer func() { _ = ready.Close() }()
	cmd := s.command(dir, log, listener, alive, readyWriter)
	err = cmd.Start()
	_ = readyWriter.Close() // so that the child's exit closes the pipe
	if err != nil {
		return false, startError(err)
	}
	if err := writePID(alive, cmd.Process.Pid); err != nil {
		_ = cmd.Process.Kill() // it could not be stopped later without its PID
		return false, errors.Join(err, cmd.Wait())
	}
	return s.superviseStart(ctx, cmd, ready, dir)
}

// openLog creates or truncates the instance's log.
func openLog(dir string) (*os.File, error) {
	const flags = os.O_WRONLY | os.O_CREATE | os.O_TRUNC | os.O_APPEND
	return os.OpenFile(filepath.Join(dir, logFile), flags, fileMode) //nolint:gosec // validated name
}

// inheritedEnv lists the Go runtime variables passed to the child. The rest of the worker's
// environment may hold credentials and proxy settings.
var inheritedEnv = []string{"GODEBUG", "GORACE", "GOCOVERDIR"}

func environment() []string {
	env := []string{} // nil would inherit everything
	for _, key := range inheritedEnv {
		if value, ok := os.LookupEnv(key); ok { //nolint:forbidigo // Go runtime settings for the child
			env = append(env, key+"="+value)
		}
	}
	if stopsignal.IsShielded() { // a gateway that outlasts a SIGTERM needs its exits to do so too
		env = append(env, stopsignal.Shield())
	}
	return env
}

// command builds the proxy command. It runs in its own session so that it outlives the worker.
func (s system) command(dir string, log *os.File, inherited ...*os.File) *exec.Cmd {
	cmd := exec.Command(s.executable, Command, "--dir", dir) //nolint:gosec // configured; outlives ctx
	if hasLogin(dir) {
		// An executable from before logins rejects the flag instead of serving everyone.
		cmd.Args = append(cmd.Args, "--login")
	}
	cmd.Dir = "/"
	cmd.Env = environment()
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.ExtraFiles = inherited
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// startError makes permission errors permanent. A missing executable stays transient, because an
// upgrade may be replacing it.
func startError(err error) error {
	if errors.Is(err, syscall.EACCES) || errors.Is(err, syscall.EPERM) {
		return providerkit.Permanentf("executable: %w", err)
	}
	return fmt.Errorf("executable: %w", err)
}

// superviseStart waits for the ready byte and kills the process on timeout. If ctx is cancelled,
// it leaves the process running for the next Create.
func (s system) superviseStart(
	ctx context.Context, cmd *exec.Cmd, ready *os.File, dir string,
) (running bool, err error) {
	exited := make(chan struct{})
	go func() { // reap the child to avoid a zombie
		defer close(exited)
		_ = cmd.Wait()
	}()
	readyCtx, cancel := context.WithTimeoutCause(ctx, s.readyWait, fmt.Errorf("not ready within %s", s.readyWait))
	defer cancel()
	stop := context.AfterFunc(readyCtx, func() { _ = ready.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()

	n, _ := ready.Read(make([]byte, 1))
	switch {
	case n == 1:
		return true, nil
	case ctx.Err() != nil:
		return true, context.Cause(ctx)
	}
	select { // the pipe closes without a byte when the process dies
	case <-exited:
	case <-readyCtx.Done():
		_ = cmd.Process.Kill()
		<-exited
	}
	return false, providerkit.Transientf("the proxy process did not start: %s: %s",
		exitReason(readyCtx, cmd), logTail(dir))
}

func exitReason(readyCtx context.Context, cmd *exec.Cmd) string {
	if readyCtx.Err() != nil {
		return context.Cause(readyCtx).Error()
	}
	return cmd.ProcessState.String()
}

// logTail returns the end of the log as one line. The process is given no secrets, so its log is
// safe to quote.
func logTail(dir string) string {
	const maxBytes = 500 // short enough for a status message
	var data []byte
	if f, err := os.Open(filepath.Join(dir, logFile)); err == nil { //nolint:gosec // validated name
		defer f.Close()
		size, _ := f.Seek(0, io.SeekEnd)
		data, _ = io.ReadAll(io.NewSectionReader(f, max(0, size-maxBytes), maxBytes))
	}
	return cmp.Or(strings.Join(strings.Fields(string(data)), " "), "its log is empty")
}
