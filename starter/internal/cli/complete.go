package cli

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
)

const completionTimeout = 3 * time.Second

// completableName matches the names that cobra can use in the scripts' identifiers.
var completableName = regexp.MustCompile(`^\w[\w-]*$`)

const completionHelp = `Print a script that completes commands, flags, and proxy, pool, namespace and provider names.
Names are offered if the fleet responds within three seconds. Add one of these lines to
your shell's startup file:

    source <(egressfleet completion bash)   # needs bash-completion
    source <(egressfleet completion zsh)    # after compinit
    egressfleet completion fish | source`

func (a *app) completionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "completion {bash|zsh|fish}", Short: "Print a shell completion script", Long: completionHelp,
		Args: exactly(1), ValidArgs: []string{"bash", "zsh", "fish"}, DisableFlagsInUseLine: true,
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path := cmd.CommandPath()
		// The script registers the root's name, which must be the one that the user types.
		root := cmd.Root()
		if name := filepath.Base(a.CalledAs); completableName.MatchString(name) {
			root.Use = name
		}
		switch args[0] {
		case "bash":
			return root.GenBashCompletionV2(cmd.OutOrStdout(), true)
		case "zsh":
			return root.GenZshCompletion(cmd.OutOrStdout())
		case "fish":
			return root.GenFishCompletion(cmd.OutOrStdout(), true)
		default:
			return usagef("%s: %q is not supported; use bash, zsh or fish", path, args[0])
		}
	}
	return cmd
}

// completeTargets offers the names of the kind that the command line selects, for a command that
// takes the given kinds. The word for a kind is offered only when it is needed or being typed.
func (a *app) completeTargets(s syntax, kinds ...kind) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		k, prefix, names := kindBeingTyped(s, args, typed)
		hasAllNames := len(names) > 0 && !s.several
		if !slices.Contains(kinds, k) || hasAllNames {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		offers := a.offerNames(cmd.Context(), k, prefix, names)
		if len(args) > 0 || prefix != "" {
			return offers, cobra.ShellCompDirectiveNoFileComp
		}
		for _, k := range kinds {
			word := string(k)
			if s.lists {
				word = k.plural()
			}
			beingTyped := typed != "" && strings.HasPrefix(word, typed)
			needed := func() bool { return k != s.bare && len(a.offerNames(cmd.Context(), k, "", nil)) > 0 }
			if beingTyped || needed() {
				offers = append(offers, word)
			}
		}
		return offers, cobra.ShellCompDirectiveNoFileComp
	}
}

// kindBeingTyped returns the kind of the word under the cursor, the "KIND/" that it needs, if any,
// and the arguments that already name an object.
func kindBeingTyped(s syntax, args []string, typed string) (k kind, prefix string, names []string) {
	for _, arg := range append([]string{typed}, args...) { // KIND/NAME cannot be mixed with other forms
		if k, name := cutKind(arg); k != "" {
			return k, strings.TrimSuffix(arg, name), args
		}
	}
	if len(args) > 0 && kindOf(args[0]) != "" {
		return kindOf(args[0]), "", args[1:]
	}
	return s.bare, "", args
}

// offerNames returns the names of one kind with their state, except those in taken.
func (a *app) offerNames(ctx context.Context, k kind, prefix string, taken []string) (offers []string) {
	offer := func(m v1.Metadata, state string) {
		if !slices.Contains(taken, prefix+m.Name) {
			offers = append(offers, prefix+m.Name+"\t"+state)
		}
	}
	if k == kindPool {
		for _, p := range listQuietly(ctx, a, Fleet.ListPools, a.namespace) {
			offer(p.Metadata, string(p.Status.Phase)+", "+summary.PoolProgress(p))
		}
		return offers
	}
	for _, p := range listQuietly(ctx, a, Fleet.List, a.namespace) {
		offer(p.Metadata, string(p.Status.Phase)+" at "+p.Spec.Provider)
	}
	return offers
}

func (a *app) completePools(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.offerNames(cmd.Context(), kindPool, "", nil), cobra.ShellCompDirectiveNoFileComp
}

// completeField offers the distinct values of a field across all proxies.
func (a *app) completeField(field func(v1.Proxy) string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		values := map[string]bool{}
		for _, p := range listQuietly(cmd.Context(), a, Fleet.List, "") {
			values[field(p)] = true
		}
		return slices.Sorted(maps.Keys(values)), cobra.ShellCompDirectiveNoFileComp
	}
}

// listQuietly discards errors, because any output would garble the user's command line.
func listQuietly[T any](
	ctx context.Context, a *app, list func(Fleet, context.Context, string) ([]T, error), namespace string,
) []T {
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	f, done, err := a.connectToChosen(ctx)
	if err != nil {
		return nil
	}
	defer done()
	items, err := list(f, ctx, namespace)
	if err != nil {
		return nil
	}
	return items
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
	return errors.Join(completeFlag(root, "provider", providers), completeFlag(root, "pool", a.completePools))
}

// completeFlag registers completion for every flag of that name under cmd, except one that has its own.
func completeFlag(cmd *cobra.Command, name string, complete cobra.CompletionFunc) error {
	_, hasOwn := cmd.GetFlagCompletionFunc(name)
	if cmd.Flags().Lookup(name) != nil && !hasOwn {
		if err := cmd.RegisterFlagCompletionFunc(name, complete); err != nil {
			return err
		}
	}
	for _, sub := range cmd.Commands() {
		if err := completeFlag(sub, name, complete); err != nil {
			return err
		}
	}
	return nil
}
