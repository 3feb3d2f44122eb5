package runner

import (
	"os"
	"syscall"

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
