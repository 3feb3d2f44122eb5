package local

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/internal/base/peer"
	"github.com/egressfleet/egressfleet/internal/base/stopsignal"
)

// Command is the first argument of a process started as an instance. The program's main function
// must pass the remaining arguments to Main before doing anything else.
const Command = peer.ProxyCommand

const (
	// shutdownGrace is how long active requests may take to finish. It delays Delete.
	shutdownGrace = 2 * time.Second
	// aliveFilePoll is how often the process checks that its alive file still exists.
	aliveFilePoll = 2 * time.Second
	// logLimit, in bytes, keeps a long-running process from filling the disk.
	logLimit = 64 << 10
)

// Main runs the proxy process and returns its exit code. It serves on the inherited socket until
// package stopsignal ends it, or its directory is removed.
func Main(args []string) int {
	flags := flag.NewFlagSet(Command, flag.ContinueOnError)
	dir := flags.String("dir", "", "instance directory")
	login := flags.Bool("login", false, "require the login stored in the instance directory")
	if err := flags.Parse(args); err != nil {
		return 2
	}
	closeLeakedFDs()
	// Survive a closed terminal or pipe.
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	ctx, stop := stopsignal.NotifyContext(context.Background())
	defer stop()
	log := slog.New(slog.NewTextHandler(&cappedWriter{dst: os.Stderr, remaining: logLimit}, nil))
	if err := runInstance(ctx, *dir, *login, log); err != nil {
		log.Error("ended", slog.String("error", err.Error()))
		return 1
	}
	return 0
}

func runInstance(ctx context.Context, dir string, requireLogin bool, log *slog.Logger) error {
	alive, listener, err := inherit(dir)
	if err != nil {
		return fmt.Errorf("%s is started by the provider, not by hand: %w", Command, err)
	}
	// Keep the garbage collector from closing the file, which would release the liveness lock.
	defer runtime.KeepAlive(alive)
	if err := writePID(alive, os.Getpid()); err != nil {
		return err
	}

	var login loginHash
	if requireLogin {
		if login, err = readLogin(dir); err != nil {
			return err
		}
	}

	server := newProxyServer(listener, clientRule{login: login, onlyOwner: !requireLogin}, log)
	serveErr := make(chan error, 1)
	go func() { serveErr <- server.serve(ctx) }()
	if err := signalReady(alive); err != nil {
		return err
	}
	log.Info("serving", slog.String("endpoint", listener.Addr().String()))

	removed := make(chan error, 1)
	go func() { removed <- watchAliveFile(ctx, alive, filepath.Join(dir, aliveFile)) }()
	select {
	case <-ctx.Done():
		log.Info("shutting down")
	case err = <-removed:
	case err = <-serveErr:
	}
	server.shutdown(context.WithoutCancel(ctx), shutdownGrace)
	return err
}

// inherit opens and validates the descriptors passed by the parent.
func inherit(dir string) (alive *os.File, listener net.Listener, err error) {
	alive = os.NewFile(aliveFD, aliveFile)
	if alive == nil {
		return nil, nil, errors.New("no alive file")
	}
	if err := checkSameFile(alive, filepath.Join(dir, aliveFile)); err != nil {
		return nil, nil, err
	}
	socket := os.NewFile(listenerFD, "listener")
	defer func() { _ = socket.Close() }() // FileListener duplicates the descriptor
	listener, err = net.FileListener(socket)
	return alive, listener, err
}

// closeLeakedFDs closes descriptors that the worker inherited and unintentionally passed on.
// Otherwise a shell pipeline that runs the worker would wait for this process too. Unlike the
// descriptors that Go opens, they lack FD_CLOEXEC.
func closeLeakedFDs() {
	entries, _ := os.ReadDir("/dev/fd") // best effort
	for _, e := range entries {
		fd, err := strconv.Atoi(e.Name())
		if err != nil || fd <= readyFD {
			continue
		}
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
			_ = unix.Close(fd)
		}
	}
}

// signalReady records readiness in the alive file and then notifies the parent, which may
// already have exited.
func signalReady(alive *os.File) error {
	if _, err := alive.WriteString(readyLine + "\n"); err != nil {
		return err
	}
	ready := os.NewFile(readyFD, "ready")
	_, _ = ready.Write([]byte{1})
	return ready.Close()
}

// watchAliveFile returns an error once the alive file is removed or replaced, because the
// provider can then no longer find this process. It requires two consecutive misses to tolerate
// a remount.
func watchAliveFile(ctx context.Context, alive *os.File, path string) error {
	ticker := time.NewTicker(aliveFilePoll)
	defer ticker.Stop()
	for misses := 0; misses < 2; {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		if err := checkSameFile(alive, path); isNotExist(err) {
			misses++
		} else {
			misses = 0
		}
	}
	return errors.New("the instance directory was removed")
}

// cappedWriter discards output beyond a limit.
type cappedWriter struct {
	dst       io.Writer
	remaining int
}

// Write needs no lock, because its only caller is a slog handler that serialises writes.
func (w *cappedWriter) Write(p []byte) (int, error) {
	if len(p) > w.remaining {
		w.remaining = 0
		return len(p), nil
	}
	w.remaining -= len(p)
	return w.dst.Write(p)
}
