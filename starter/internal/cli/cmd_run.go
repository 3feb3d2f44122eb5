package cli

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/run/clientenv"
	"github.com/egressfleet/egressfleet/starter/internal/run/runner"
)

const runHelp = `Run a crawler through the fleet of the folder DIR, or of the folder that you are in. The command
runs in the working directory once its exits are ready, and keeps its terminal. A summary follows on
stderr.

run uses a running fleet, and leaves it running. Otherwise it starts the fleet, and afterwards
deletes its instances, unless it had some before. Overlapping runs share the fleet, and the one that
has started it waits for the others.

The command gets a proxy URL without a login, and a CA that only it trusts, in the variables that
most clients read. "egressfleet help clients" says which need a change. Hosts in --no-proxy, by
default those of this machine, are reached directly. Only your user can use the URL.

After --timeout, the command gets SIGTERM, and a minute later SIGKILL. run ends the command in the
same way if the fleet stops, if no exit has worked for an hour, or if it sees the command connect to
a site without the proxy. Where it cannot see that, as on macOS, it says so at the start.

With --resume, run saves the sites' answers until it exits with 0. If the same command is run again,
it starts from its beginning and gets those answers from disk, so a site is asked only for the rest.

run exits with the command's code, or with one of its own; see "egressfleet help exit-codes". It
exits with 0 only if the command has run to its end, a site has served it a page, and no more pages
are missing than --max-missing allows.`

// defaultStartTimeout lets a Pool give up on a guest that never starts its proxy, and boot another.
const defaultStartTimeout = v1.DefaultFirstHealthy + 10*time.Minute

func (a *app) runCommand() *cobra.Command {
	opts := runner.Options{Types: a.Types, Out: a.Err}
	// A wrong command line is a failure of the run like any other. In a crontab, only its message would reveal it, and
	// the usual exit code could be taken for the command's own.
	run := func(cmd *cobra.Command) error {
		exit, err := runner.Run(cmd.Context(), opts)
		ExitCode(a.Err, err) // prints it
		exit.DieIfSignalled()
		return reportedError{exit.Code}
	}

	cmd := &cobra.Command{
		Use: "run [DIR] -- COMMAND [ARG...]", Short: "Run a crawler through the fleet, and leave no instance behind",
		Long: runHelp, Example: "  egressfleet run -- scrapy crawl shop",
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil }, // checkRunArgs replaces the parent's
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.UsageErr = a.checkRunArgs(cmd, args)
			if opts.UsageErr != nil {
				opts.Dir = folderAmong(args)
				return run(cmd)
			}
			dash := cmd.ArgsLenAtDash()
			if dash == 1 {
				opts.Dir = args[0]
			}
			opts.Command = runner.Command{Args: args[dash:], Stdin: a.In, Stdout: a.rawOut, Stderr: a.rawErr}
			return run(cmd)
		},
	}

	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		hint := cmp.Or(flagHint(cmd, err), `; the command and its flags go after "--"`)
		opts.UsageErr = usagef("%s: %w%s", cmd.CommandPath(), err, hint)
		// The parser has stopped at the wrong flag, and the folder may follow that.
		opts.Dir = folderAmong(slices.Concat(cmd.Flags().Args(), a.Args))
		return run(cmd)
	})

	flags := cmd.Flags()
	flags.StringVar(&opts.Token, "token", "", "name of the token whose budget, sites and right to sign apply")
	flags.StringVar(&opts.User, "user", "",
		"proxy user name that selects the exits, such as pool-shop; if the crawler logs in, use session-1 for one exit")
	flags.BoolVar(&opts.NoIntercept, "no-intercept", false, "leave HTTPS in tunnels, which hide it from some limits")
	flags.StringVar(&opts.NoProxy, "no-proxy", clientenv.DefaultNoProxy, "hosts to reach directly, separated by commas")
	flags.StringVar(&opts.SummaryFile, "summary", "", "also write the summary to this file, as JSON")
	flags.StringVar(&opts.MissingFile, "missing", "", "write the pages that are missing to this file, as lines of JSON")
	flags.StringVar(&opts.MaxMissing, "max-missing", "0", "how many pages may be missing, such as 20 or 2%")
	flags.DurationVar(&opts.StartTimeout, "start-timeout", defaultStartTimeout, "how long to wait for a ready exit")
	durationFlag(flags, &opts.Timeout, "timeout", 0, "end the command after this long, such as 4h")
	durationFlag(flags, &opts.Resume, "resume", 0,
		"continue this command's unfinished crawl if it began at most this long ago, such as 12h")
	return cmd
}

func (a *app) checkRunArgs(cmd *cobra.Command, args []string) error {
	dash := cmd.ArgsLenAtDash()
	if dash < 0 || dash > 1 || dash == len(args) {
		return usagef(`%s: put the command after "--", as in: %[1]s -- scrapy crawl shop`, cmd.CommandPath())
	}
	return a.checkSharedFlags(cmd)
}

// folderAmong returns the first word of a wrong command line that names a fleet folder, or "".
func folderAmong(words []string) string {
	for _, word := range words {
		if word == "--" {
			break
		}
		if _, err := os.Stat(filepath.Join(word, folder.SettingsFile)); err == nil {
			return word
		}
	}
	return ""
}
