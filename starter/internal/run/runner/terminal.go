package runner

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// foregroundGroup returns the process group that gets the keys of this process's terminal.
func foregroundGroup() (group int, hasTerminal bool) {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return 0, false
	}
	defer terminal.Close()
	group, err = unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	return group, err == nil
}

// isInForeground reports whether a terminal sends Ctrl-C to this process's group.
func isInForeground() bool {
	foreground, hasTerminal := foregroundGroup()
	return hasTerminal && syscall.Getpgrp() == foreground
}

// DieIfInterrupted ends this process by SIGINT if that has ended the run, and a shell on the same terminal may be
// waiting for it. The shell takes an exit code of 130 to mean that Ctrl-C was dealt with, and would go on with its
// script or loop, whose next run would create a new fleet.
func DieIfInterrupted(exitCode int) {
	const deliveryTime = time.Second
	_, hasTerminal := foregroundGroup()
	session, _ := unix.Getsid(0)
	hasShell := hasTerminal && session != os.Getpid()
	if exitCode != exitSignalBase+int(syscall.SIGINT) || !hasShell {
		return
	}
	signal.Reset(os.Interrupt)
	_ = syscall.Kill(os.Getpid(), syscall.SIGINT)
	<-time.After(deliveryTime) // it may be ignored
}
