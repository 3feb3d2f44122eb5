package cli

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const completionTimeout = 3 * time.Second

const completionHelp = `Print a script that completes commands, flags, and proxy, namespace and provider names.
Names are offered if the fleet responds within three seconds. Add one of these lines to
your shell's startup file:

    source <(starter completion bash)   # needs bash-completion
    source <(starter completion zsh)    # after compinit
    starter completion fish | source`

func (a *app) completionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "completion {bash|zsh|fish}", Short: "Print a shell completion script", Long: completionHelp,
		Args: exactly(1), ValidArgs: []string{"bash", "zsh", "fish"}, DisableFlagsInUseLine: true,
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch root := cmd.Root(); args[0] {
		case "bash":
			return root.GenBashCompletionV2(a.Out, true)
		case "zsh":
			return root.GenZshCompletion(a.Out)
		case "fish":
			return root.GenFishCompletion(a.Out, true)
		default:
			return usagef("%s: %q is not supported; use bash, zsh or fish", cmd.CommandPath(), args[0])
		}
	}
	return cmd
}

// completeNames offers the proxy names that are not already on the command line.
func (a *app) completeNames(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	var names []string
	for _, p := range a.listQuietly(cmd.Context(), a.namespace) {
		if !slices.Contains(args, p.Metadata.Name) {
			names = append(names, p.Metadata.Name+"\t"+string(p.Status.Phase)+" at "+p.Spec.Provider)
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

func (a *app) completeOneName(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return a.completeNames(cmd, args, typed)
}

// completeField offers the distinct values of a field across all proxies.
func (a *app) completeField(field func(v1.Proxy) string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		values := map[string]bool{}
		for _, p := range a.listQuietly(cmd.Context(), "") {
			values[field(p)] = true
		}
		return slices.Sorted(maps.Keys(values)), cobra.ShellCompDirectiveNoFileComp
	}
}

// listQuietly discards errors, because any output would garble the user's command line.
func (a *app) listQuietly(ctx context.Context, namespace string) []v1.Proxy {
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	f, done, err := a.Connect(ctx, a.temporal)
	if err != nil {
		return nil
	}
	defer done()
	proxies, err := f.List(ctx, namespace)
	if err != nil {
		return nil
	}
	return proxies
}

func (a *app) registerCompletions(root *cobra.Command) error {
	namespaces := a.completeField(func(p v1.Proxy) string { return p.Metadata.Namespace })
	if err := root.RegisterFlagCompletionFunc("namespace", namespaces); err != nil {
		return err
	}
	formats := cobra.FixedCompletions(outputFormats(), cobra.ShellCompDirectiveNoFileComp)
	if err := root.RegisterFlagCompletionFunc("output", formats); err != nil {
		return err
	}
	providers := a.completeField(func(p v1.Proxy) string { return p.Spec.Provider })
	return a.completeProviders(root, providers)
}

// completeProviders registers completion for every --provider flag under cmd.
func (a *app) completeProviders(cmd *cobra.Command, providers cobra.CompletionFunc) error {
	if cmd.Flags().Lookup("provider") != nil {
		if err := cmd.RegisterFlagCompletionFunc("provider", providers); err != nil {
			return err
		}
	}
	for _, sub := range cmd.Commands() {
		if err := a.completeProviders(sub, providers); err != nil {
			return err
		}
	}
	return nil
}
