package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/client"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

const topHelp = `Show what the gateways have carried, per site, exit or token. With a site, list every exit, and
under STATE why any is not being used for that site. It exits with 3 if the site has had no traffic.

FAILED is the share of the last 10 minutes, CAUSE the most frequent of the latest failures, and
THROUGH the exit with the most recent failures and the number of other failing exits. STATUSES
counts the site's responses. RATE is the requests a second in the last minute and the limit on them,
or the time left of a pause. REFUSED counts what deny, robots.txt, a budget or another rule did not
allow, and RULES says what holds back the site now; both appear only when they have something to
show. A narrow terminal gets fewer columns, and a pipe gets all.

` + gatewaysHelp + `
A token that is restricted, or has only the scope gateway, sees only its own traffic.`

// The values of --by.
const bySite, byExit, byToken = "site", "exit", "token"

type topOptions struct {
	site, by, order string
	limit           int
	allExits        bool // of the site, because there is no --limit
	watch           bool
	api             apiOptions
}

func (a *app) topCommand() *cobra.Command {
	var o topOptions
	cmd := &cobra.Command{
		Use: "top [SITE]", Short: "Show the traffic, failures, pauses and cost of each site", Long: topHelp,
		Args: between(0, 1), ValidArgsFunction: cobra.NoFileCompletions,
		Example: "  egressfleet top --watch\n  egressfleet top shop.example\n  egressfleet top --by token --sort bytes\n" +
			"  egressfleet top --api 127.0.0.1:8888 -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.setSite(cmd, args); err != nil {
				return err
			}
			if err := a.checkTop(o); err != nil {
				return err
			}

			api, err := o.api.newClient()
			if err != nil {
				return err
			}
			defer a.startProgress("waiting for the API")()
			if o.watch {
				return a.watchTop(cmd.Context(), api, o)
			}
			return a.printTop(cmd.Context(), api, o)
		},
	}

	cmd.Flags().StringVar(&o.by, "by", bySite, "one row per site, exit or token")
	cmd.Flags().StringVar(&o.order, "sort", traffictext.Orders()[0], "put the most failures, requests or bytes first")
	cmd.Flags().IntVar(&o.limit, "limit", traffictext.DefaultLimit,
		fmt.Sprintf("number of rows, at most %d; a site's exits are all listed without it", traffictext.MaxLimit))
	cmd.Flags().BoolVarP(&o.watch, "watch", "w", false, "refresh every two seconds; a pipe gets one line per change")
	o.api.addFlags(cmd.Flags())
	return cmd
}

func (o *topOptions) setSite(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if cmd.Flags().Changed("by") && o.by != byExit {
		return usagef("top: a site is shown by exit; omit --by or the site")
	}
	site, err := parseSite("top", args[0])
	if err != nil {
		return err
	}
	o.site = site
	o.by = byExit
	if !cmd.Flags().Changed("limit") {
		o.allExits = true
		o.limit = traffictext.MaxLimit
	}
	return nil
}

func (a *app) checkTop(o topOptions) error {
	switch {
	case !slices.Contains([]string{bySite, byExit, byToken}, o.by):
		return usagef("top: --by: %q is not one of site, exit, token", o.by)
	case !slices.Contains(traffictext.Orders(), o.order):
		return usagef("top: --sort: %q is not one of %s", o.order, strings.Join(traffictext.Orders(), ", "))
	case o.limit < 1 || o.limit > traffictext.MaxLimit:
		return usagef("top: --limit: %d is out of range; use 1 to %d", o.limit, traffictext.MaxLimit)
	case o.watch && !a.isTableOutput():
		return usagef("top: --watch requires -o table or -o wide, not %q", a.output)
	case a.temporal != (Temporal{}) && o.api.addr == "":
		return usagef("top: calls the API, not Temporal; name that fleet's API or gateway with --api")
	default:
		return nil
	}
}

func (o topOptions) fetch(ctx context.Context, api *client.Client) (s v1.Statistics, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	params := client.ListSitesParams{Order: &o.order, Limit: &o.limit}
	if o.site != "" {
		params.Site = &o.site
	}
	res, err := api.ListSites(ctx, &params)
	if err != nil {
		return s, o.api.unreachable(err)
	}
	defer func() { _ = res.Body.Close() }()
	if err := o.api.decodeResponse(res, &s); err != nil {
		return s, err
	}
	return s, checkSomeGatewayAnswered(s.Gateways)
}

func (a *app) printTop(ctx context.Context, api *client.Client, o topOptions) error {
	s, err := o.fetch(ctx, api)
	if err != nil {
		return err
	}
	// A site without traffic still has exits whose states are worth showing, unless the gateway is too old to tell.
	if o.site == "" || len(s.Sites) > 0 {
		if err := a.printResult(s, o.report(a.view(), s)); err != nil {
			return err
		}
	}
	a.warnOfNew(nil, leftOutGateways(s.Gateways))
	hasRequests := slices.ContainsFunc(s.Sites, func(site v1.SiteTraffic) bool {
		return site.Requests > 0 || len(site.Refusals) > 0
	})
	if o.site != "" && !hasRequests {
		return codedError{fmt.Errorf("top: %s", o.emptyText(a.view(), s)), exitNotFound}
	}
	return nil
}

// watchTop gives a terminal the whole report, and a pipe the rows whose text has changed.
func (a *app) watchTop(ctx context.Context, api *client.Client, o topOptions) error {
	var latest v1.Statistics
	w := watcher[[]string]{
		app: a, key: o.rowKey,
		list: func(ctx context.Context) ([][]string, error) {
			s, err := o.fetch(ctx, api)
			if err != nil {
				return nil, err
			}

			v := a.view()
			rows := o.rows(v, s)
			if first := latest.Since.IsZero(); first && len(rows) == 0 && v.Width == 0 {
				a.warn("%s", o.emptyText(v, s))
			}
			if v.Width == 0 {
				a.warnOfNew(o.pipeWarnings(v, latest), o.pipeWarnings(v, s))
			}
			latest = s
			return rows, nil
		},
		table: func(v view, rows [][]string) string {
			if v.Width == 0 || latest.Since.IsZero() {
				return o.table(v, rows)
			}
			var warnings strings.Builder
			for _, warning := range leftOutGateways(latest.Gateways) {
				warnings.WriteString(fitSentence(v, warning))
			}
			return warnings.String() + o.report(v, latest)
		},
	}

	return w.run(ctx)
}

// pipeWarnings returns what a watch must say although no row shows it.
func (o topOptions) pipeWarnings(v view, s v1.Statistics) []string {
	warnings := leftOutGateways(s.Gateways)
	if o.site != "" {
		for _, site := range pausedSites(s.Sites) {
			warnings = append(warnings, oneLine(pauseFact(v, site)+" "+unpauseHint(site)))
		}
	}
	return warnings
}
