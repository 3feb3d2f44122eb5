package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/starter/internal/run/runner"
)

// The exit codes. Scripts rely on them: never renumber one.
const (
	exitOK          = 0
	exitFailure     = 1
	exitUsage       = 2
	exitNotFound    = 3
	exitConflict    = 4
	exitUnavailable = 5
	exitTimeout     = 6
	exitInterrupted = 130 // 128 + SIGINT, by shell convention
)

type exitMeaning struct {
	Code    int
	Meaning string
}

// exitMeanings documents the exit codes, for the help topic and the CLI reference.
func exitMeanings() []exitMeaning {
	return []exitMeaning{
		{exitOK, "success"},
		{exitFailure, "any other error, several errors with different codes, or a problem that status found"},
		{exitUsage, "invalid command line; no request was sent"},
		{exitNotFound, "proxy or pool not found"},
		{exitConflict, "the request conflicts with the current state of the proxy or pool"},
		{exitUnavailable, "Temporal, a worker or the API is unavailable; retry later"},
		{exitTimeout, "the request was accepted but did not finish within --timeout"},
		{runner.ExitPartial, "the command of run has exited with 0, but its crawl is not whole"},
		{runner.ExitTimedOut, "run has ended its command after --timeout"},
		{runner.ExitFailure, "run has failed, lost its fleet or all exits, seen a direct connection, or left instances"},
		{runner.ExitCannotExecute, "run cannot execute its command"},
		{runner.ExitNotFound, "run cannot find its command"},
		{exitInterrupted, "interrupted; accepted requests continue"},
	}
}

// otherRunCodes follows the list of exitMeanings.
const otherRunCodes = `run has only the codes 123 to 127 of its own. Otherwise it exits with its command's code, or with
128 plus the number of the signal that stopped the command or the wait for an exit.`

// usageError reports an invalid command line.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// codedError is an error with an explicit exit code.
type codedError struct {
	error
	code int
}

func (e codedError) Unwrap() error { return e.error }

// reportedError is an exit code whose reason the command has already printed.
type reportedError struct{ code int }

func (e reportedError) Error() string { return "exit code " + strconv.Itoa(e.code) }

func timeoutf(format string, args ...any) error {
	return codedError{fmt.Errorf(format, args...), exitTimeout}
}

// ExitCode prints err, if any, and returns its exit code.
func ExitCode(w io.Writer, err error) int {
	if err == nil {
		return exitOK
	}
	if reported, ok := errors.AsType[reportedError](err); ok {
		return reported.code
	}
	text := err.Error()
	// Usage errors already start with the command's path.
	if !strings.HasPrefix(text, "egressfleet ") && !strings.HasPrefix(text, "egressfleet:") {
		text = "egressfleet: " + text
	}
	_, _ = fmt.Fprintln(w, plaintext.Escape(text))
	return exitCodeOf(err)
}

// exitCodeOf maps err to an exit code. Joined errors yield their common code, exitUsage if any
// is a usage error, and otherwise exitFailure.
func exitCodeOf(err error) int {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok || reflect.TypeOf(err) != reflect.TypeOf(errors.Join(io.EOF)) {
		return singleExitCode(err)
	}
	codes := map[int]bool{}
	for _, one := range joined.Unwrap() {
		codes[exitCodeOf(one)] = true
	}
	for code := range codes {
		if len(codes) == 1 || code == exitUsage {
			return code
		}
	}
	return exitFailure
}

func singleExitCode(err error) int {
	if coded, ok := errors.AsType[codedError](err); ok {
		return coded.code
	}
	if _, usage := errors.AsType[usageError](err); usage {
		return exitUsage
	}
	switch {
	case errors.Is(err, context.Canceled):
		return exitInterrupted
	case errors.Is(err, fleet.ErrNotFound):
		return exitNotFound
	case errors.Is(err, fleet.ErrConflict):
		return exitConflict
	case errors.Is(err, fleet.ErrUnavailable):
		return exitUnavailable
	default:
		return exitFailure
	}
}

func (a *app) exitCodesTopic() *cobra.Command {
	var b strings.Builder
	b.WriteString("Exit codes:\n\n")
	for _, m := range exitMeanings() {
		fmt.Fprintf(&b, "  %3d  %s\n", m.Code, m.Meaning)
	}
	b.WriteString("\n" + otherRunCodes)
	return &cobra.Command{Use: "exit-codes", Short: "List the exit codes", Long: b.String()}
}
