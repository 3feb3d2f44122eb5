package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
)

func (a *app) getCommand() *cobra.Command {
	var allNamespaces, watch bool
	cmd := &cobra.Command{
		Use: "get [NAME…]", Short: "List proxies", Args: cobra.ArbitraryArgs,
		ValidArgsFunction: a.completeNames,
		Example:           "  starter get\n  starter get -A -o wide --watch\n  starter get a b -o yaml",
		RunE: func(cmd *cobra.Command, names []string) error {
			if allNamespaces && len(names) > 0 {
				return usagef("%s: -A cannot be combined with names", cmd.CommandPath())
			}
			if watch && !a.isTableOutput() {
				return usagef("%s: --watch requires -o table or -o wide, not %q", cmd.CommandPath(), a.output)
			}
			if allNamespaces {
				a.namespace = ""
			}
			return a.withFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
				if watch {
					return a.watch(ctx, func(ctx context.Context) ([]v1.Proxy, error) { return a.listExisting(ctx, f, names) })
				}
				return a.get(ctx, f, names)
			})
		},
	}
	cmd.Flags().BoolVarP(&allNamespaces, "all-namespaces", "A", false, "list the proxies of every namespace")
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "refresh every two seconds; a pipe gets one line per change")
	return cmd
}

func (a *app) get(ctx context.Context, f Fleet, names []string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if len(names) == 0 {
		proxies, err := f.List(ctx, a.namespace)
		if err != nil {
			return err
		}
		return a.printProxies(proxies)
	}
	found, err := a.getNamed(ctx, f, names)
	if len(found) > 0 {
		err = errors.Join(a.printProxies(found), err)
	}
	return err
}

// getNamed returns the named proxies it can read, and the errors for the rest.
func (a *app) getNamed(ctx context.Context, f Fleet, names []string) (found []v1.Proxy, _ error) {
	var errs []error
	for _, name := range names {
		p, err := f.Get(ctx, a.namespace, name)
		if err != nil {
			errs = append(errs, fmt.Errorf("get %s/%s: %w", a.namespace, name, err))
			continue
		}
		found = append(found, p)
	}
	return found, errors.Join(errs...)
}

// listExisting returns the named proxies that exist, or all proxies if names is empty.
func (a *app) listExisting(ctx context.Context, f Fleet, names []string) (found []v1.Proxy, _ error) {
	if len(names) == 0 {
		return f.List(ctx, a.namespace)
	}
	for _, name := range names {
		p, err := f.Get(ctx, a.namespace, name)
		switch {
		case errors.Is(err, fleet.ErrNotFound): // not created yet, or already deleted
		case err != nil:
			return nil, err
		default:
			found = append(found, p)
		}
	}
	return found, nil
}
