package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

const initHelp = `Write a fleet folder into DIR, or into the working directory: settings, a providers file, a pool,
a token, a random proxy login and, for VMs, cloud-init that installs Squid. The files are yours
to edit, and init never overwrites one. "egressfleet up" runs the folder.

Every proxy fetches the health target once a minute. The default is ` + folder.DefaultHealthTarget + `,
which also reports the egress IP, and ` + folder.DefaultFallbackTarget + ` stands in while that is down. With
--health-target there is no fallback. Local proxies have a built-in target.`

func (a *app) initCommand() *cobra.Command {
	var o folder.Options
	types := strings.Join(folder.Types(), ", ")
	cmd := &cobra.Command{
		Use: "init [DIR] --provider TYPE", Short: "Write the files of a new fleet", Long: initHelp,
		Example: "  egressfleet init crawl --provider gcp", Args: usage(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.Provider == "" {
				return usagef("%s: --provider is required; use one of %s", cmd.CommandPath(), types)
			}
			o.Provider = strings.ToLower(o.Provider)
			if !slices.Contains(folder.Types(), o.Provider) {
				return usagef("%s: --provider: %q is unknown; use one of %s", cmd.CommandPath(), o.Provider, types)
			}
			if _, err := probe.ParseTarget(o.HealthTarget); err != nil {
				return usagef("%s: --health-target: %w", cmd.CommandPath(), err)
			}
			dir := folderArg(args)
			result, err := folder.Init(dir, o)
			if err != nil {
				return fmt.Errorf("init: %w", err)
			}
			return a.print(initText(dir, o.Provider, result))
		},
	}
	cmd.Flags().StringVar(&o.Provider, "provider", "", "type of provider: "+types)
	cmd.Flags().StringVar(&o.HealthTarget, "health-target", "", "host or host:port of a TLS server for health probes")
	_ = cmd.RegisterFlagCompletionFunc("provider", // fails only for an undefined flag
		cobra.FixedCompletions(folder.Types(), cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func initText(dir, providerType string, r folder.Result) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Created the fleet %s:\n", r.Installation)
	for _, f := range r.Files {
		fmt.Fprintf(&b, "  %-26s%s\n", f.Path, f.Purpose)
	}
	switch {
	case r.HealthTarget == "":
	case providerType == local.Type:
		fmt.Fprintf(&b, "\nLocal proxies are probed through a built-in target. health.target in %s is %s,\n"+
			"which applies only to other providers that you add.\n", folder.SettingsFile, r.HealthTarget)
	default:
		fmt.Fprintf(&b, "\nEach proxy will fetch %s once a minute; health.target in %s changes that.\n",
			r.HealthTarget, folder.SettingsFile)
	}
	if r.FallbackTarget != "" {
		fmt.Fprintf(&b, "While that is down, they fetch health.fallbackTarget, %s.\n", r.FallbackTarget)
	}
	b.WriteString("\n" + initCost(dir, providerType))
	if len(r.ToIgnore) > 0 {
		b.WriteString("\nAdd these to your .gitignore: " + strings.Join(r.ToIgnore, " ") + "\n")
	}
	if len(r.ToEdit) > 0 {
		b.WriteString("\nFill in these lines:\n  " + strings.Join(r.ToEdit, "\n  ") + "\n")
	}
	b.WriteString("\nCheck it, then start it:\n")
	if dir != "." {
		b.WriteString("  cd " + shellquote.Word(dir) + "\n")
	}
	return b.String() + "  egressfleet doctor\n  egressfleet up\n"
}
