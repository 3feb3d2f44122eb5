package cli

import "github.com/spf13/cobra"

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
