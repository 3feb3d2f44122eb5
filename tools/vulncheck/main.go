// Command vulncheck runs govulncheck on the three programs that a release ships, so that a failed scan is not mistaken
// for a result. It exits with 0 if there are no vulnerabilities, 3 if there are, and 4 if any scan did not run.
// Its flags, such as -db, are those of govulncheck, and apply to every scan.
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

// module is a Go module that govulncheck scans in one run.
type module struct {
	programs string // for messages
	dir      string
	tags     string // those of the released build
	pattern  string
}

func shippedModules() []module {
	return []module{
		// The whole module, because other programs import its packages too.
		{programs: "egressfleet and egressfleet-worker", dir: ".", pattern: "./..."},
		{
			programs: "the bundled Temporal",
			dir:      "tools/temporal",
			tags:     "disable_grpc_modules",
			pattern:  "github.com/temporalio/cli/cmd/temporal",
		},
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run scans every module, whatever the earlier ones showed, and returns the highest exit code.
func run(ctx context.Context, flags []string, out, errs io.Writer) int {
	highest := exitClean
	for _, m := range shippedModules() {
		_, _ = fmt.Fprintln(out, "vulncheck: scanning", m.programs)
		exit := scan(ctx, m, flags, out, errs)
		highest = max(highest, exit)
	}
	return highest
}

// scan runs govulncheck on m, excluding tests. It prints a verdict and returns its exit code.
func scan(ctx context.Context, m module, flags []string, out, errs io.Writer) int {
	args := []string{"-C", m.dir, "-test=false", "-tags=" + m.tags}
	args = append(args, flags...)
	args = append(args, m.pattern)

	var output bytes.Buffer
	check := exec.CommandContext(ctx, "bin/govulncheck", args...) //nolint:gosec // pinned in tools/vuln
	// Select the files and the versions that a release is built from.
	check.Env = append(check.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	check.Stdout = out
	check.Stderr = io.MultiWriter(errs, &output)
	err := check.Run()

	code := 0
	if err != nil {
		code = govulncheckFailed
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code = exit.ExitCode()
	} else if err != nil {
		_, _ = fmt.Fprintln(errs, err)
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
			"go run ./tools/vulncheck -db file:///COPY"
	default:
		return exitNotChecked, "vulncheck: NOT CHECKED: govulncheck failed, see above"
	}
}

func isUnreachable(output string) bool {
	return strings.Contains(output, "fetching vulnerabilities:")
}
