package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/client"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const requestsHelp = `List what became of the latest requests through the gateways, oldest first: the status that
the client got, the time spent waiting for a limit, a pause or a pool, and each exit that was tried,
with the reason if it failed. No path, query or header is kept. The status of a tunnel says only
whether it opened. -o wide adds the date, the time until the response began, the gateway and the
proxies.

The latest 1000 requests are kept. A terminal gets the last 20 of them, and a pipe or file gets all.

--follow then prints new requests until Ctrl-C, with -o json as one object a line. It outlasts an
outage of the API, and says on the standard error if requests may have been missed.

` + gatewaysHelp + `
A token that is restricted, or has only the scope gateway, sees only its own requests.`

const (
	keptRequests       = 1000 // the most that /v1/requests returns
	requestsOnTerminal = 20
)

type requestsOptions struct {
	site           string
	failed, follow bool
	limit          int
	api            apiOptions
}

func (a *app) requestsCommand() *cobra.Command {
	var o requestsOptions
	cmd := &cobra.Command{
		Use: "requests", Short: "List the latest requests, their exits and why they failed", Long: requestsHelp,
		Args: exactly(0), ValidArgsFunction: cobra.NoFileCompletions, SuggestFor: []string{"log", "logs", "tail"},
		Example: "  egressfleet requests --failed\n  egressfleet requests --follow --site shop.example\n" +
			"  egressfleet requests --follow -o json | jq .host",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.completeRequestsOptions(cmd, &o); err != nil {
				return err
			}
			api, err := o.api.newClient()
			if err != nil {
				return err
			}

			defer a.startProgress("waiting for the API")()
			if o.follow {
				return a.followRequests(cmd.Context(), api, o)
			}
			return a.printRequests(cmd.Context(), api, o)
		},
	}

	cmd.Flags().BoolVarP(&o.follow, "follow", "f", false, "keep printing new requests")
	cmd.Flags().StringVar(&o.site, "site", "", "list only the requests to the site of this host")
	cmd.Flags().BoolVar(&o.failed, "failed", false, "list only the requests that failed")
	cmd.Flags().IntVar(&o.limit, "limit", 0, fmt.Sprintf(
		"number of past requests, at most %d (default: %d on a terminal, otherwise all)", keptRequests, requestsOnTerminal))
	o.api.addFlags(cmd.Flags())
	return cmd
}

// completeRequestsOptions checks the flags, and fills in the default limit.
func (a *app) completeRequestsOptions(cmd *cobra.Command, o *requestsOptions) (err error) {
	if !cmd.Flags().Changed("limit") {
		o.limit = keptRequests
		if a.screen().Width > 0 {
			o.limit = requestsOnTerminal
		}
	}
	switch {
	case o.limit < 1 || o.limit > keptRequests:
		return usagef("requests: --limit: %d is out of range; use 1 to %d", o.limit, keptRequests)
	case o.follow && a.output == outputYAML:
		return usagef("requests: --follow requires -o table, wide or json, not %q", a.output)
	case a.temporal != (Temporal{}) && o.api.addr == "":
		return usagef("requests: calls the API, not Temporal; name that fleet's API or gateway with --api")
	}
	if cmd.Flags().Changed("site") {
		o.site, err = parseSite("requests: --site", o.site)
	}
	return err
}

// fetch returns the latest requests that follow the cursor. An empty cursor selects all.
func (o requestsOptions) fetch(
	ctx context.Context, api *client.Client, cursor string,
) (list v1.GatewayRequestList, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var params client.ListRequestsParams
	if cursor == "" {
		params.Limit = &o.limit
	} else {
		params.After = &cursor // without the limit, which would skip requests
	}
	if o.site != "" {
		params.Site = &o.site
	}
	if o.failed {
		params.Failed = &o.failed
	}
	res, err := api.ListRequests(ctx, &params)
	if err != nil {
		return list, o.api.unreachable(err)
	}
	defer func() { _ = res.Body.Close() }()
	if err := o.api.decodeResponse(res, &list); err != nil {
		return list, err
	}
	return list, checkSomeGatewayAnswered(list.Gateways)
}

func (a *app) printRequests(ctx context.Context, api *client.Client, o requestsOptions) error {
	list, err := o.fetch(ctx, api, "")
	if err != nil {
		return err
	}
	text := o.emptyText(list) + "\n"
	if len(list.Items) > 0 {
		text = new(requestTable).render(a.view(), list.Items)
	}
	if err := a.printResult(list, text); err != nil {
		return err
	}
	if a.screen().Width > 0 && len(list.Items) == o.limit && o.limit < keptRequests {
		a.warn("these are the latest %d; for all that are kept, use --limit %d or a pipe", o.limit, keptRequests)
	}
	a.warnOfNew(nil, leftOutGateways(list.Gateways))
	return nil
}

func (o requestsOptions) emptyText(list v1.GatewayRequestList) string {
	text := "no requests"
	if o.failed {
		text = "no failed requests"
	}
	if o.site != "" {
		text += " to " + o.site
	}
	if list.Token != "" {
		text += " of token " + oneLine(list.Token)
	}
	if o.failed || o.site != "" {
		text += fmt.Sprintf(" among the latest %d", keptRequests)
	}
	return text
}
