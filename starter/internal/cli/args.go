package cli

import (
	"math"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func atLeast(n int) cobra.PositionalArgs { return between(n, math.MaxInt) }
func exactly(n int) cobra.PositionalArgs { return between(n, n) }

// between checks the number of arguments.
func between(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < least:
			return slip(cmd, "an argument is missing", "")
		case len(args) <= most:
			return nil
		case most == 0:
			return slip(cmd, "takes no arguments", probablyMeant(cmd, args))
		default:
			return slip(cmd, "too many arguments", "")
		}
	}
}

// refuseEmpty is for flags that narrow a change or a token. An unset variable in a script must not lift that limit.
func refuseEmpty(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		f := cmd.Flag(name)
		text := strings.Join(valuesOf(f), "")
		isEmpty := strings.Trim(text, `[]", `) == "" // a list of empty items has only punctuation
		if f.Changed && isEmpty {
			return usagef("%s: --%s is empty; give it a value, or omit it", commandName(cmd), name)
		}
	}
	return nil
}

func valuesOf(f *pflag.Flag) []string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return list.GetSlice()
	}
	return []string{f.Value.String()}
}

// folderArg returns the optional DIR argument.
func folderArg(args []string) string {
	if len(args) == 0 {
		return "."
	}
	return args[0]
}

func reasonFlag(cmd *cobra.Command, reason *string) {
	cmd.Flags().StringVar(reason, "reason", "egressfleet "+cmd.Name(), "reason for the timeline")
}

func forceFlag(cmd *cobra.Command, force *bool) {
	cmd.Flags().BoolVar(force, "force", false, "do not wait for spec.drainTimeout; also ends a wait under way")
}
