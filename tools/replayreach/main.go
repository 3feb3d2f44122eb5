// Command replayreach finds the workflow code that no recorded history reaches. A change to such code passes the
// replay tests, and can still leave running workflows stuck after an upgrade.
//
// It replays the histories under Go's coverage, and exits with 1 if they leave one of the gaps that report.go
// describes. Its test does the same in the gate. Run it from the project's root.
//
// With -v, it lists every block that is not reached. With -keep DIR, it first adds those histories of DIR to the
// recorded ones that reach something new; `make replay-record` does that.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

const advice = "To record a history, add a test that runs this code to testsuite/integration/realserver, and run\n" +
	"`make replay-record RUN=TestName`; see docs/internals/testing.md#recorded-histories."

type options struct {
	root       string // of the project
	histories  string // has workflows/*/testdata/replay; the root, except in a test
	candidates string // a directory of new histories, or ""
	verbose    bool
}

func main() {
	o := options{root: ".", histories: "."}
	flag.StringVar(&o.candidates, "keep", "", "keep the histories in this `directory` that reach something new")
	flag.BoolVar(&o.verbose, "v", false, "list every block that no history reaches")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Stdout, o); err != nil {
		fmt.Fprintln(os.Stderr, "tools/replayreach:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out io.Writer, o options) error {
	scratch, err := os.MkdirTemp("", "replayreach")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	replayer := replayer{histories: o.histories, scratch: scratch}
	if err := replayer.build(ctx, o.root); err != nil {
		return err
	}

	if o.candidates != "" {
		if err := keepNewHistories(ctx, out, replayer, o.candidates); err != nil {
			return err
		}
	}

	recorded, err := replayer.replayRecorded(ctx)
	if err != nil {
		return err
	}
	code, err := readSource(os.DirFS(o.root))
	if err != nil {
		return err
	}
	r := newReport(code, recorded)
	if o.verbose {
		fmt.Fprintln(out, strings.Join(r.missedBlocks, "\n"))
	}
	fmt.Fprintln(out, r.summary())
	if len(r.gaps) > 0 {
		return errors.New("the recorded histories leave gaps:\n\t" + strings.Join(r.gaps, "\n\t") + "\n" + advice)
	}
	return nil
}
