package runner

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Exit is how the process of a run ends.
type Exit struct {
	Code int
	// isOrderlyStop is set if the command has answered SIGTERM by exiting with 0.
	isOrderlyStop bool
}

// DieIfSignalled ends this process by the signal that has ended the run, if its parent would misread the exit code. A
// shell shows the same code either way.
//
// A shell on the same terminal takes 130 to mean that Ctrl-C was dealt with, and would go on with its script or loop,
// whose next run would create a new fleet. systemd takes 143 for a failure of a service that it has stopped, but not a
// death by SIGTERM.
func (e Exit) DieIfSignalled() {
	_, hasTerminal := foregroundGroup()
	session, _ := unix.Getsid(0)
	hasShell := hasTerminal && session != os.Getpid()
	isInit := os.Getpid() == 1 // which no signal of its own can end
	switch {
	case e.Code == exitSignalBase+int(syscall.SIGINT) && hasShell:
		dieBy(syscall.SIGINT)
	case e.isOrderlyStop && !isInit:
		dieBy(syscall.SIGTERM)
	}
}

func dieBy(number syscall.Signal) {
	const deliveryTime = time.Second
	signal.Reset(number)
	_ = syscall.Kill(os.Getpid(), number)
	<-time.After(deliveryTime) // it may be ignored
}
