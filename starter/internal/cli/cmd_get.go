package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/labels"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/labelselector"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

const getHelp = `List proxies or pools. KIND is proxy (the default) or pool, in singular or plural; every command
that takes a name also takes KIND NAME and KIND/NAME. The list of pools also reports members whose
pool no longer exists.

-l takes the API's label selectors, such as "team=shop,tier in (gold,silver),!old". For pools it
matches metadata.labels, not the template's. With --watch, what stops matching is shown as Gone.

"get bans" lists the sites that have banned an exit, in every namespace unless -n or --pool is
given. With --api it asks that process instead of Temporal, such as a gateway that keeps its own
bans.`

type getOptions struct {
	allNamespaces, watch bool
	pool                 string
	selectors            []string
	selector             labels.Selector // all of selectors
	api                  apiOptions      // only for bans
}

func (a *app) getCommand() *cobra.Command {
	var o getOptions
	cmd := &cobra.Command{
		Use: "get [KIND] [NAME…]", Short: "List proxies, pools or bans", Long: getHelp, Args: cobra.ArbitraryArgs,
		ValidArgsFunction: a.completeTargets(listOrNames(), kindProxy, kindPool),
		Annotations:       printsNames(), SuggestFor: []string{"list", "ls", "ps", "pools", "proxies"},
		Example: "  egressfleet get\n  egressfleet get -A -o wide --watch\n  egressfleet get a b -o yaml\n" +
			"  egressfleet get pools\n  egressfleet get --pool shop\n  egressfleet get -l team=shop\n  egressfleet get bans",
		RunE: func(cmd *cobra.Command, args []string) error {
			if asksForBans(args) {
				return a.getBans(cmd, args[0], o)
			}
			if o.api != (apiOptions{}) {
				return usagef("%s: --api and --api-token-file apply only to bans", cmd.CommandPath())
			}
			if err := a.checkGet(cmd, args, &o); err != nil {
				return err
			}

			if o.allNamespaces {
				a.namespace = ""
			}
			return a.withFleet(cmd.Context(), func(ctx context.Context, f Fleet) error { return a.get(ctx, f, args, o) })
		},
	}

	cmd.Flags().BoolVarP(&o.allNamespaces, "all-namespaces", "A", false, "list every namespace")
	cmd.Flags().BoolVarP(&o.watch, "watch", "w", false, "refresh every two seconds; a pipe gets one line per change")
	cmd.Flags().StringVar(&o.pool, "pool", "", "list only the members of this pool")
	cmd.Flags().StringArrayVarP(&o.selectors, "selector", "l", nil, "list only what matches this label selector")
	o.api.addFlags(cmd.Flags())
	return cmd
}

func (a *app) checkGet(cmd *cobra.Command, args []string, o *getOptions) error {
	if err := o.check(cmd, args); err != nil {
		return err
	}
	if o.watch && !a.isTableOutput() {
		return usagef("%s: --watch requires -o table or -o wide, not %q", cmd.CommandPath(), a.output)
	}
	return nil
}

func (o *getOptions) check(cmd *cobra.Command, args []string) (err error) {
	t, _ := parseTarget(listOrNames(), args, false) // get reports the error
	named := t.all == ""
	if o.selector, err = labelselector.Parse(strings.Join(o.selectors, ",")); err != nil {
		return usagef("%s: -l: %w", cmd.CommandPath(), err)
	}
	switch {
	case named && o.selectors != nil:
		return usagef("%s: -l cannot be combined with names", cmd.CommandPath())
	case named && o.allNamespaces:
		return usagef("%s: -A cannot be combined with names", cmd.CommandPath())
	case o.pool != "" && t.all != kindProxy:
		return usagef("%s: --pool cannot be combined with names", cmd.CommandPath())
	case cmd.Flags().Changed("pool") && !v1.IsName(o.pool):
		return usagef("%s: --pool: %q is not a DNS label", cmd.CommandPath(), o.pool)
	default:
		return nil
	}
}

func (a *app) get(ctx context.Context, f Fleet, args []string, o getOptions) error {
	t, err := a.resolveGet(ctx, f, args, o)
	switch {
	case err != nil:
		return err
	case o.watch && t.has(kindProxy) && t.has(kindPool):
		return usagef("get: --watch shows either proxies or pools; use two commands")
	case o.watch && t.has(kindPool):
		return a.watchPools(ctx, f, t.names(kindPool), o)
	case o.watch:
		return a.watchProxies(ctx, f, t.names(kindProxy), o)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	switch t.all {
	case kindPool:
		return a.getAllPools(ctx, f, o)
	case kindProxy:
		return a.getAllProxies(ctx, f, o)
	default:
		return a.getNamed(ctx, f, t)
	}
}

func (a *app) resolveGet(ctx context.Context, f Fleet, args []string, o getOptions) (target, error) {
	if onlyLists := o.allNamespaces || o.selectors != nil || o.pool != ""; onlyLists {
		return parseTarget(listOrNames(), args, false)
	}
	t, shadowed, err := a.resolve(ctx, f, listOrNames(), args)
	if shadowed && len(args) == 1 && a.isTableOutput() {
		plural := kindOf(args[0]).plural()
		a.warn("a proxy is named %q; %s lists the %s", args[0], suggest(a.namespace, "get "+plural+"/"), plural)
	}
	return t, err
}

func (a *app) getAllProxies(ctx context.Context, f Fleet, o getOptions) error {
	proxies, err := o.listProxies(ctx, f, a.namespace)
	if err != nil {
		return err
	}
	return a.printProxies(proxies)
}

func (o getOptions) listProxies(ctx context.Context, f Fleet, namespace string) ([]v1.Proxy, error) {
	proxies, err := listMembers(ctx, f, namespace, o.pool)
	return slices.DeleteFunc(proxies, func(p v1.Proxy) bool { return o.excludes(p.Metadata) }), err
}

func (o getOptions) selectPools(pools []v1.Pool) []v1.Pool {
	return slices.DeleteFunc(pools, func(p v1.Pool) bool { return o.excludes(p.Metadata) })
}

func (o getOptions) excludes(m v1.Metadata) bool { return !o.selector.Matches(labels.Set(m.Labels)) }

// getNamed prints the objects that it can read, and returns the errors for the rest.
func (a *app) getNamed(ctx context.Context, f Fleet, t target) error {
	var found []manifest.Entry
	var errs []error
	for _, e := range t.entries(a.namespace) {
		switch current, err := getCurrent(ctx, f, e); {
		case err == nil:
			found = append(found, current)
		case e.Pool != nil:
			errs = append(errs, a.poolError(ctx, f, "get", e.Metadata().Name, err))
		default:
			errs = append(errs, a.proxyError(ctx, f, "get", e.Metadata().Name, err))
		}
	}
	var costs poolCosts
	if slices.ContainsFunc(found, func(e manifest.Entry) bool { return e.Pool != nil }) {
		costs = a.readPoolCosts(ctx, f)
	}
	if len(found) > 0 {
		errs = append(errs, a.printEntries(found, costs))
	}
	return errors.Join(errs...)
}

func (a *app) getAllPools(ctx context.Context, f Fleet, o getOptions) error {
	proxies, err := f.List(ctx, a.namespace)
	if err != nil {
		return err
	}
	pools, missing, err := listPools(ctx, f, a.namespace, proxies)
	if err != nil {
		return err
	}
	defer a.warnMissing(missing)
	var costs poolCosts
	if a.output == outputWide {
		costs = poolCosts{a.readPrices(ctx, f).ByProvider, price.GroupMembers(proxies)}
		if costs.prices != nil { // otherwise Temporal has not answered in time, or no sweep has run yet
			defer a.warnUnowned(ctx, f, costs.prices)
		}
	}
	return a.printPools(o.selectPools(pools), costs)
}
