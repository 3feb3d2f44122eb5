package stopsignal

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// envChild makes the test binary a program that reports its signals.
const envChild = "TEST_STOP_SIGNAL_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(envChild) != "" {
		runChild()
		return
	}
	m.Run()
}

// runChild prints its ID, and then a line for each SIGTERM, for the end of its context, and for each line of input.
func runChild() {
	ctx, stop := NotifyContext(context.Background())
	defer stop()
	terminations := make(chan os.Signal, 1)
	signal.Notify(terminations, syscall.SIGTERM)
	fmt.Println(os.Getpid())
	go func() {
		<-terminations
		fmt.Println("SIGTERM")
	}()
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if input.Text() == "wait" {
			<-ctx.Done()
		}
		fmt.Println(ctx.Err())
	}
}

// family is a shell, and the test binary as its child.
type family struct {
	t      *testing.T
	parent *exec.Cmd
	child  int
	input  io.Writer
	output *bufio.Scanner
}

// startFamily sets Variable to a word of the shell.
func startFamily(t *testing.T, shieldedBy string) *family {
	t.Helper()
	f := &family{t: t, parent: exec.Command("sh", "-c", Variable+"="+shieldedBy+` "$0"; true`, os.Args[0])}
	f.parent.Env = append(os.Environ(), envChild+"=1")
	childsInput, input, err := os.Pipe()
	require.NoError(t, err)
	defer childsInput.Close()
	output, childsOutput, err := os.Pipe()
	require.NoError(t, err)
	defer childsOutput.Close()
	f.parent.Stdin = childsInput
	f.parent.Stdout = childsOutput
	require.NoError(t, f.parent.Start())
	t.Cleanup(func() {
		_ = input.Close()
		_ = f.parent.Wait()
		_ = output.Close()
	})

	f.input = input
	f.output = bufio.NewScanner(output)
	_, err = fmt.Sscan(f.line(), &f.child)
	require.NoError(t, err)
	return f
}

func (f *family) line() string {
	require.True(f.t, f.output.Scan())
	return f.output.Text()
}

func (f *family) ask(question string) string {
	_, _ = fmt.Fprintln(f.input, question)
	return f.line()
}

func (f *family) terminateChild() {
	require.NoError(f.t, syscall.Kill(f.child, syscall.SIGTERM))
	require.Equal(f.t, "SIGTERM", f.line())
}

func TestNotifyContext_PostponesSIGTERMUntilTheShieldingParentHasExited(t *testing.T) {
	t.Parallel()
	f := startFamily(t, "$$")
	f.terminateChild()
	require.Equal(t, "<nil>", f.ask("now"))
	require.NoError(t, f.parent.Process.Kill())
	require.Equal(t, context.Canceled.Error(), f.ask("wait"))
}

func TestNotifyContext_EndsWithStopAlthoughShielded(t *testing.T) {
	t.Parallel()
	f := startFamily(t, "$$")
	require.NoError(t, syscall.Kill(f.child, Stop))
	require.Equal(t, context.Canceled.Error(), f.ask("wait"))
}

func TestNotifyContext_EndsWithSIGTERMIfTheShieldIsNotTheParents(t *testing.T) {
	t.Parallel()
	for _, shieldedBy := range []string{"", "$PPID"} {
		f := startFamily(t, shieldedBy)
		f.terminateChild()
		require.Equal(t, context.Canceled.Error(), f.ask("wait"))
	}
}
