// Command vulncheck wraps govulncheck so that a failed scan is not mistaken for a result. It
// exits with 0 if there are no vulnerabilities, 3 if there are, and 4 if the scan did not run.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
)

// Exit codes of this command and of govulncheck.
const (
	exitClean         = 0
	exitFound         = 3
	exitNotChecked    = 4
	govulncheckFound  = 3
	govulncheckFailed = 1
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run passes args to govulncheck. By default it scans the whole module, excluding tests.
func run(ctx context.Context, args []string, out, errs io.Writer) int {
	if len(args) == 0 {
		args = []string{"-test=false", "./..."}
	}
	var output bytes.Buffer
	check := exec.CommandContext(ctx, "bin/govulncheck", args...) //nolint:gosec // pinned in tools/vuln
	check.Stdout, check.Stderr = io.MultiWriter(out, &output), io.MultiWriter(errs, &output)
	err := check.Run()
	code := 0
	if err != nil {
		code = govulncheckFailed
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code = exit.ExitCode()
	} else if err != nil {
		_, _ = fmt.Fprintln(&output, err)
	}
	exit, verdict := classify(code, output.String())
	_, _ = fmt.Fprintln(out, verdict)
	return exit
}

// classify maps govulncheck's exit code and output to this command's.
func classify(code int, output string) (exit int, verdict string) {
	switch {
	case code == 0:
		return exitClean, "vulncheck: no known vulnerabilities in reachable code"
	case code == govulncheckFound:
		return exitFound, "vulncheck: vulnerabilities were found, see above"
	case isUnreachable(output):
		return exitNotChecked, "vulncheck: NOT CHECKED: the database at https://vuln.go.dev is unreachable.\n" +
			"To use a mirror or a local copy, run: " +
			"go run ./tools/vulncheck -db file:///COPY ./..."
	default:
		return exitNotChecked, "vulncheck: NOT CHECKED: govulncheck failed, see above"
	}
}

func isUnreachable(output string) bool {
	return strings.Contains(output, "fetching vulnerabilities:")
}
