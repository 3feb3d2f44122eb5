package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/internal/document"
)

// onlySubcommands is the argument check of a command whose first argument can only be a subcommand.
func onlySubcommands(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	switch name := nearestSubcommand(cmd, args[0]); {
	case name != "":
		return usagef("unknown command %q; did you mean %q?", args[0], cmd.CommandPath()+" "+name)
	case cmd.HasParent(): // the word is not quoted, because after "token" it may be a token
		return usagef("%s: unknown subcommand; see %[1]s --help", cmd.CommandPath())
	default:
		return usagef("unknown command %q; see %s --help", args[0], cmd.CommandPath())
	}
}

// flagError returns a usage error. In "aply -f FILE" the flag is unknown only because the command
// is mistyped, so the command is reported instead.
func flagError(cmd *cobra.Command, err error) error {
	if before := cmd.Flags().Args(); cmd.HasSubCommands() && len(before) > 0 {
		return onlySubcommands(cmd, before)
	}
	return usageError{err}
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
