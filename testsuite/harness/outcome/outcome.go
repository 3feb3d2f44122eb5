// Package outcome provides the main function of test suites that run as commands.
package outcome

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// Main calls run with a context that SIGINT and SIGTERM cancel, then exits. The exit code is 1
// if run returns false or an error. An error is printed with name as its prefix.
func Main(name string, run func(context.Context, io.Writer) (passed bool, err error)) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := exitCode(ctx, name, run, os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func exitCode(
	ctx context.Context, name string, run func(context.Context, io.Writer) (bool, error), stdout, stderr io.Writer,
) int {
	passed, err := run(ctx, stdout)
	if err != nil {
		_, _ = fmt.Fprintf(stderr, "%s: %v\n", name, err)
	}
	if err != nil || !passed {
		return 1
	}
	return 0
}
