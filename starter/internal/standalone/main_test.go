package standalone

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/providers/local"
)

// helperModeVar makes the test binary act as a child process in the given mode.
const helperModeVar = "EGRESSFLEET_TEST_HELPER"

const (
	modeCrash      = "crash"       // writes two lines and exits with code 3
	modeGraceful   = "graceful"    // exits on SIGTERM
	modeIgnoreTerm = "ignore-term" // ignores SIGTERM
	modeParent     = "parent"      // starts a graceful child and waits
	modeSupervised = "supervised"  // is a worker that only speaks the protocol of package supervision
)

// Like the worker, the test binary doubles as an instance of the local provider.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == local.Command {
		os.Exit(local.Main(os.Args[2:]))
	}
	if os.Getenv(helperModeVar) == modeSupervised {
		os.Exit(runSupervisedWorker())
	}
	if len(os.Args) == 3 && os.Args[1] == "--config" {
		fmt.Println(fakeWorker(os.Args[2]))
		os.Exit(1)
	}
	if mode := os.Getenv(helperModeVar); mode != "" {
		os.Exit(runHelper(mode))
	}
	os.Exit(m.Run())
}

// runHelper prints "up" once its signal handler is installed.
func runHelper(mode string) int {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	switch mode {
	case modeCrash:
		fmt.Println("first line\nlast line")
		return 3
	case modeParent:
		c, err := start(helperProgram(modeGraceful, os.Getenv(helperLogVar)), func(error) {})
		if err != nil {
			fmt.Println(err)
			return 1
		}
		fmt.Println("child", c.cmd.Process.Pid)
	}
	fmt.Println("up")
	for range signals {
		if mode != modeIgnoreTerm {
			return 0
		}
		fmt.Println("ignored SIGTERM")
	}
	return 0
}

// helperLogVar names the log file of the child started in modeParent.
const helperLogVar = "EGRESSFLEET_TEST_HELPER_LOG"

func helperProgram(mode, log string) program {
	return program{name: "the " + mode, path: os.Args[0], log: log, env: []string{
		helperModeVar + "=" + mode, helperLogVar + "=" + log + ".child", "GORACE=atexit_sleep_ms=0",
	}}
}

const (
	waitTimeout = 20 * time.Second
	tick        = 10 * time.Millisecond
)
