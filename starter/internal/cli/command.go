package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// Streams are a command's standard input and outputs.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
	// OutScreen and ErrScreen return the current terminal size, which may change while a command
	// runs. Nil means no terminal.
	OutScreen, ErrScreen func() terminal.Screen
}

// Deps are the dependencies that tests replace.
type Deps struct {
	// Types has the types of provider that the program was built with.
	Types providertype.Table
	// Connect returns a fleet client and a function that closes it.
	Connect func(context.Context, Temporal) (Fleet, func(), error)
	Now     func() time.Time
	// Every returns a ticker's channel and a function that stops it.
	Every func(time.Duration) (<-chan time.Time, func())
	// After is time.After.
	After func(time.Duration) <-chan time.Time
	// CalledAs is os.Args[0].
	CalledAs string
	// Program is put into the commands that messages advise.
	Program shellquote.Program
	// Args is the rest of os.Args.
	Args []string
	// CheckDisk returns an error if the fleet runs on this machine and its disk is full. It may be nil.
	CheckDisk func(Temporal) error
	// Interactive reports whether a person can see a question and answer it. Nil means no.
	Interactive func() bool
}

// Fleet is the part of the fleet client that commands use.
type Fleet interface {
	Apply(ctx context.Context, p v1.Proxy, r fleet.Request) (v1.Proxy, bool, error)
	Get(ctx context.Context, namespace, name string) (v1.Proxy, error)
	Delete(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error)
	LeaveBehind(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error)
	Replace(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error)
	Retry(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error)
	Hold(ctx context.Context, namespace, name string, h v1.Hold, r fleet.Request) (v1.Proxy, error)
	Resume(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error)
	List(ctx context.Context, namespace string) ([]v1.Proxy, error)
	Timeline(ctx context.Context, namespace, name string) ([]v1.Event, error)
	WaitGone(ctx context.Context, namespace, name string) error
	Installation(ctx context.Context) (string, error)
	Pools
	Sweeps
	Bans(ctx context.Context, revision int64) (feedbackmsg.Snapshot, error)
}

// Pools is the part of the fleet client that manages Pools.
type Pools interface {
	ApplyPool(ctx context.Context, p v1.Pool, r fleet.Request) (v1.Pool, bool, error)
	GetPool(ctx context.Context, namespace, name string) (v1.Pool, error)
	ListPools(ctx context.Context, namespace string) ([]v1.Pool, error)
	ScalePool(ctx context.Context, namespace, name string, s v1.Scale, r fleet.Request) (v1.Pool, error)
	RotatePool(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Pool, error)
	DeletePool(ctx context.Context, namespace, name string, d v1.Deletion, r fleet.Request) (v1.Pool, error)
	PoolTimeline(ctx context.Context, namespace, name string) ([]v1.PoolEvent, error)
	WaitPoolGone(ctx context.Context, namespace, name string) error
}

// callTimeout bounds one fleet request. It exceeds the 8 s for which the client waits for a
// worker.
const callTimeout = 15 * time.Second

// app holds the state shared by all commands, including the global flags.
type app struct {
	Streams
	Deps
	temporal   Temporal
	configFile string
	namespace  string
	output     string
	progress   progress
	// manifests are the files of -f, which may say which fleet is meant.
	manifests []string
	// chosen is nil until the command connects.
	chosen *choice
	// rawOut is Out without escaping, for colours and cursor movements.
	rawOut io.Writer
	// rawErr is Err without escaping, for a child to inherit.
	rawErr io.Writer
}

// NewCommand returns the root command.
func NewCommand(streams Streams, deps Deps) *cobra.Command {
	a := &app{Streams: streams, Deps: deps, progress: progress{out: streams.Err, screen: streams.ErrScreen}}
	a.rawOut = streams.Out
	a.rawErr = streams.Err
	a.Out = deps.Program.Writer(plaintext.Writer{W: streams.Out})
	a.Err = deps.Program.Writer(plaintext.Writer{W: streams.Err})

	root := &cobra.Command{
		Use: "egressfleet", Short: "Run polite web crawls through a fleet of your own proxies",
		Version: telemetry.Version(), SilenceUsage: true, SilenceErrors: true,
		Args: onlySubcommands,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}

	wrapFlagHelp(root)
	a.addSharedFlags(root)
	root.Flags().Bool("version", false, "print the version") // cobra's own would also take -v
	root.SetFlagErrorFunc(flagError)

	root.CompletionOptions.DisableDefaultCmd = true
	root.SetIn(streams.In)
	root.SetOut(plaintext.Writer{W: streams.Out}) // the help and the completions are the same for everyone
	root.SetErr(a.Err)

	addGroups(root, a.commandGroups())
	root.AddCommand(a.exitCodesTopic())
	a.addHelpTopics(root)
	if err := a.registerCompletions(root); err != nil { // a flag is undefined or registered twice
		root.RunE = func(*cobra.Command, []string) error { return err }
	}
	addHelpCommand(root)
	return root
}

// withFleet connects, calls fn, and closes the connection.
func (a *app) withFleet(ctx context.Context, fn func(context.Context, Fleet) error) error {
	defer a.startProgress("connecting to Temporal")()
	fleet, done, err := a.connectToChosen(ctx)
	if err != nil {
		return err
	}
	defer done()
	a.setProgress("waiting for a response")
	return a.mindingDisk(func() error { return fn(ctx, fleet) })
}

func (a *app) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version", Args: exactly(0),
		RunE: func(*cobra.Command, []string) error { return a.print(telemetry.Version() + "\n") },
	}
}

// warn writes a line to the standard error.
func (a *app) warn(format string, args ...any) {
	a.progress.clearAndRun(func() { _, _ = fmt.Fprintf(a.Err, "egressfleet: "+format+"\n", args...) })
}

// print writes text to the standard output, and escapes every control sequence but our colours.
func (a *app) print(text string) error { return a.printRaw(a.screen().Escape(text)) }

// printRaw writes text whose untrusted parts are already escaped.
func (a *app) printRaw(text string) error {
	if a.isTableOutput() {
		text = a.Program.Into(text)
	}
	return a.write(text)
}

// write is printRaw, but leaves the commands in text as they are.
func (a *app) write(text string) (err error) {
	a.progress.clearAndRun(func() { _, err = io.WriteString(a.rawOut, text) })
	return err
}

// notef adds text without colours to output that is later printed with them.
func notef(b *strings.Builder, format string, args ...any) {
	b.WriteString(plaintext.Escape(fmt.Sprintf(format, args...)))
}
