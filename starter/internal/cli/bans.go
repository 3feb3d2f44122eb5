package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/client"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/banlist"
)

// maxDescribedBans limits the table in describe; JSON and YAML have all of them.
const maxDescribedBans = 20

// asksForBans reports whether the arguments of get name the list of bans. "bans/" does so even
// if a proxy is named "bans".
func asksForBans(args []string) bool {
	return len(args) == 1 && slices.Contains([]string{"ban", "bans"}, strings.ToLower(strings.TrimSuffix(args[0], "/")))
}

// getBans lists every namespace unless -n is given, because a ban applies to all of them.
func (a *app) getBans(cmd *cobra.Command, word string, o getOptions) error {
	s := v1.BanSelector{Pool: o.pool}
	if !o.allNamespaces && (o.pool != "" || cmd.Flags().Changed("namespace")) {
		s.Namespace = a.namespace
	}

	if o.api != (apiOptions{}) {
		if err := a.checkBanFlags(o); err != nil {
			return err
		}
		list, err := o.api.listBans(cmd.Context(), s)
		if err != nil {
			return err
		}
		return a.printBans(list)
	}

	return a.withFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
		switch shadowed, err := a.proxyShadowsBans(ctx, f, word, o); {
		case err != nil:
			return err
		case shadowed:
			a.warn("a proxy is named %q; %s lists the bans", word, suggest(a.namespace, "get bans/"))
			if err := a.checkGet(cmd, []string{word}, &o); err != nil {
				return err
			}
			return a.get(ctx, f, []string{word}, o)
		}
		if err := a.checkBanFlags(o); err != nil {
			return err
		}
		return a.getStoredBans(ctx, f, s)
	})
}

// proxyShadowsBans keeps the meaning that "get bans" has always had for a proxy of that name.
func (a *app) proxyShadowsBans(ctx context.Context, f Fleet, word string, o getOptions) (bool, error) {
	if !v1.IsName(word) || o.allNamespaces || o.pool != "" {
		return false, nil
	}
	return proxyExists(ctx, f, a.namespace, word)
}

func (a *app) checkBanFlags(o getOptions) error {
	if o.watch || o.selectors != nil || a.output == outputName {
		return usagef("get bans: --watch, -l and -o name are not supported; filter with -n or --pool")
	}
	return nil
}

func (a *app) getStoredBans(ctx context.Context, f Fleet, s v1.BanSelector) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	proxies, err := f.List(ctx, "")
	if err != nil {
		return err
	}
	bans, err := a.readBans(ctx, f, proxies, s)
	if err != nil {
		return err
	}
	return a.printBans(v1.BanList{Items: bans})
}

func (a *app) readBans(ctx context.Context, f Fleet, proxies []v1.Proxy, s v1.BanSelector) ([]v1.Ban, error) {
	stored, err := f.Bans(ctx, 0)
	if err != nil {
		return nil, fmt.Errorf("the bans could not be read, which needs a worker: %w", err)
	}
	pointers := make([]*v1.Proxy, len(proxies))
	for i := range proxies {
		pointers[i] = &proxies[i]
	}
	return banlist.Select(banlist.Active(stored.Bans, a.Now()), pointers, s), nil
}

// bansOf returns the bans of proxies in the namespace of -n. A failure is only a warning, because
// describe and explain are useful without them.
func (a *app) bansOf(ctx context.Context, f Fleet, proxies ...v1.Proxy) []v1.Ban {
	bans, err := a.readBans(ctx, f, proxies, v1.BanSelector{Namespace: cmp.Or(a.namespace, "default")})
	if err != nil {
		a.warn("%v", err)
	}
	return bans
}

func (a apiOptions) listBans(ctx context.Context, s v1.BanSelector) (list v1.BanList, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	api, err := a.newClient()
	if err != nil {
		return list, err
	}
	var params client.ListBansParams
	if s.Namespace != "" {
		params.Namespace = &s.Namespace
	}
	if s.Pool != "" {
		params.Pool = &s.Pool
	}
	res, err := api.ListBans(ctx, &params)
	if err != nil {
		return list, a.unreachable(err)
	}
	defer func() { _ = res.Body.Close() }()
	return list, a.decodeResponse(res, &list)
}

func (a *app) printBans(list v1.BanList) error {
	if list.Stale {
		a.warn("the API could not refresh this list, so it may be out of date")
	}
	if len(list.Items) == 0 {
		return a.printResult(list, "no bans\n")
	}
	return a.printResult(list, banTable(a.view(), "", list.Items))
}

func banTable(v view, indent string, bans []v1.Ban) string {
	rows := [][]string{{"SITE", "EXIT", "EXPIRES", "PROXIES"}}
	for _, b := range bans {
		rows = append(rows, []string{
			oneLine(b.Domain), oneLine(b.Exit), "in " + age(b.Until, v.now), oneLine(cmp.Or(strings.Join(b.Proxies, ","), "-")),
		})
	}
	return v.Table(indent, rows)
}

// banSection is the part of describe that lists bans, if there are any.
func banSection(v view, bans []v1.Ban) string {
	if len(bans) == 0 {
		return ""
	}
	text := "\nBans:\n" + banTable(v, "  ", bans[:min(len(bans), maxDescribedBans)])
	if more := len(bans) - maxDescribedBans; more > 0 {
		text += fmt.Sprintf("  and %d more; see \"egressfleet get bans\"\n", more)
	}
	return text
}
