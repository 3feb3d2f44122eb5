// Package cli implements the commands of the CLI.
package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// Main runs the command in os.Args and returns the exit code.
func Main(types providertype.Table) int {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	defer stop()
	program := shellquote.FindProgram(os.Args[0])
	cmd := NewCommand(Streams{
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
		OutScreen: func() terminal.Screen { return terminal.Of(os.Stdout, os.Getenv) },
		ErrScreen: func() terminal.Screen { return terminal.Of(os.Stderr, os.Getenv) },
	}, Deps{
		Types:   types,
		Connect: connect, CheckDisk: checkDisk, Now: time.Now, Every: newTicker, After: time.After,
		CalledAs: os.Args[0], Program: program, Args: os.Args[1:],
		Interactive: func() bool { return terminal.Is(os.Stdin) && terminal.Is(os.Stderr) },
	})
	return ExitCode(program.Writer(os.Stderr), settings.ExplainDenial(cmd.ExecuteContext(ctx)))
}

func newTicker(d time.Duration) (<-chan time.Time, func()) {
	t := time.NewTicker(d)
	return t.C, t.Stop
}
