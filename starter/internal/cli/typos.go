package cli

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/document"
)

// onlySubcommands is the argument check of a command whose first argument can only be a subcommand.
func onlySubcommands(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	switch name := nearestSubcommand(cmd, args[0]); {
	case args[0] == "stop" && !cmd.HasParent(): // which can mean two very different things
		return usagef(`unknown command "stop"; Ctrl-C stops "egressfleet up" and keeps the instances, ` +
			`and "egressfleet down [DIR]" deletes them all`)
	case name != "":
		meant, _, _ := cmd.Find([]string{name})
		return usagef("unknown command %q; did you mean %q?\n  %s: %s", args[0], meant.CommandPath(), name, meant.Short)
	case cmd.HasParent(): // the word is not quoted, because after "token" it may be a token
		return usagef(`%s: unknown subcommand; see "%[1]s --help"`, cmd.CommandPath())
	default:
		return usagef(`unknown command %q; see "%s --help"`, args[0], cmd.CommandPath())
	}
}

// flagError returns a usage error. In "aply -f FILE" the flag is unknown only because the command
// is mistyped, so the command is reported instead.
func flagError(cmd *cobra.Command, err error) error {
	if before := cmd.Flags().Args(); cmd.HasSubCommands() && len(before) > 0 {
		return onlySubcommands(cmd, before)
	}
	return slip(cmd, err.Error()+flagHint(cmd, err), "")
}

// flagHint returns a suffix for err if that is about a mistyped flag, and otherwise "".
func flagHint(cmd *cobra.Command, err error) string {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return ""
	}
	if !cmd.HasParent() {
		return "; a command's own flags go after its name"
	}

	hideUnusedFlags(cmd)
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	typed := cmp.Or(unknown.GetSpecifiedShortnames(), unknown.GetSpecifiedName()) // the first is for -replicas
	if near := document.Suggest(typed, names); near != "" {
		return "; did you mean --" + near + "?"
	}
	return ""
}

// slip returns the error for a wrong command line. meant is the line that the user probably wanted, or "".
func slip(cmd *cobra.Command, problem, meant string) error {
	next := fmt.Sprintf(`See "%s --help"`, cmd.CommandPath())
	if meant != "" {
		next = "Did you mean:\n  " + meant
	}
	return usagef("%s: %s\nUsage: %s\n%s", cmd.CommandPath(), problem, cmd.UseLine(), next)
}

// probablyMeant returns a command line that has a place for the arguments of a command that takes none, or "".
func probablyMeant(cmd *cobra.Command, args []string) string {
	flags := cmd.Flags()
	switch {
	case args[0] == "true", args[0] == "false": // as in --yes false
		return ""
	case flags.Lookup("filename") != nil:
		return withArgsAs(cmd, "-f", args)
	case flags.Lookup("provider") != nil && !flags.Changed("all"):
		return withArgsAs(cmd, "--provider", args)
	case len(args) > 1, flags.Lookup("api") == nil:
		return ""
	case folderAmong(args) != "":
		return shellquote.ChangeDir(args[0]) + " &&\n  " + withArgsAs(cmd, "", nil)
	case flags.Lookup("site") != nil:
		return withArgsAs(cmd, "--site", args)
	case cmd.Name() != "status":
		return ""
	case strings.Contains(args[0], "."):
		return shellquote.Join(cmd.Root().Name(), "top", args[0])
	default:
		return shellquote.Join(cmd.Root().Name(), "explain", "pool/"+args[0])
	}
}

// withArgsAs returns the command line with each argument as a value of flag. It keeps the other flags, because a
// suggestion without its -n or --dry-run would do more than the user has asked for.
func withArgsAs(cmd *cobra.Command, flag string, args []string) string {
	words := strings.Fields(cmd.CommandPath())
	for _, arg := range args {
		words = append(words, flag, arg)
	}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		for _, value := range valuesOf(f) {
			word := "--" + f.Name
			if f.NoOptDefVal == "" || value != f.NoOptDefVal {
				word += "=" + value
			}
			words = append(words, word)
		}
	})
	return shellquote.Join(words...)
}

// isManifestName tells a file from the name of a proxy or pool, which has no dot.
func isManifestName(word string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(word))
}

// nearestSubcommand prefers a subcommand that lists word in SuggestFor to one with a similar name.
func nearestSubcommand(cmd *cobra.Command, word string) string {
	var names []string
	synonym := ""
	for _, sub := range cmd.Commands() {
		if !sub.Hidden {
			names = append(names, sub.Name())
		}
		if slices.Contains(sub.SuggestFor, word) {
			synonym = sub.Name()
		}
	}
	return cmp.Or(synonym, document.Suggest(word, names))
}

// kindHint returns a suffix for an error if word looks like a mistyped kind, and otherwise "".
func kindHint(word string) string {
	near := document.Suggest(word, []string{"proxies", "proxy", "pools", "pool"})
	// A name such as "proxy1" or "pool-a" is close to a kind too, but is no typo.
	if near == "" || strings.ContainsAny(word, "-0123456789") {
		return ""
	}
	return fmt.Sprintf("; did you mean the kind %q?", near)
}
