package config

import "github.com/spf13/pflag"

// PlainBooleans makes the help show a boolean flag as --yes, where pflag would write --yes[=true|false]. Both forms
// are still accepted.
func PlainBooleans(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "bool" {
			f.Value = plainBoolean{f.Value}
		}
	})
}

// plainBoolean hides the method IsBoolFlag, for which pflag adds the suffix.
type plainBoolean struct{ pflag.Value }
