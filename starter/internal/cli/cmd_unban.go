package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
)

const unbanHelp = `Lift the bans of a site, as "get bans" names it. Without a flag, it lifts them for every exit that
the token may see. A later report bans the exit again.

The command calls the API, which audits it. For a gateway without Temporal, give its port as --api.`

func (a *app) unbanCommand() *cobra.Command {
	api := apiOptions{scope: access.ScopeWrite}
	var s v1.BanSelector
	cmd := &cobra.Command{
		Use: "unban SITE", Short: "Lift the bans of a site", Long: unbanHelp, Args: exactly(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		Example: "  egressfleet unban shop.example\n  egressfleet unban shop.example --pool shop\n" +
			"  egressfleet unban shop.example --exit 203.0.113.7",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := refuseEmpty(cmd, "exit", "pool", "proxy", "namespace"); err != nil {
				return err
			}
			if a.temporal != (Temporal{}) && api.addr == "" {
				return usagef("unban: calls the API, not Temporal; name that fleet's API with --api")
			}

			s.Domain = args[0]
			if s.Pool != "" || s.Proxy != "" || cmd.Flags().Changed("namespace") {
				s.Namespace = a.namespace
			}

			defer a.startProgress("waiting for the API")()
			lifted, err := api.liftBans(cmd.Context(), s)
			if err != nil {
				return err
			}
			a.nameChangedAPI(api)
			return a.printLifted(s, lifted)
		},
	}

	cmd.Flags().StringVar(&s.Exit, "exit", "", "lift only the ban of this exit IP or list entry")
	cmd.Flags().StringVar(&s.Pool, "pool", "", "lift only the bans of this pool's members")
	cmd.Flags().StringVar(&s.Proxy, "proxy", "", "lift only the ban of this proxy")
	api.addFlags(cmd.Flags())
	return cmd
}

func (a *apiOptions) liftBans(ctx context.Context, s v1.BanSelector) (lifted v1.LiftedBans, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	api, err := a.newClient()
	if err != nil {
		return lifted, err
	}
	res, err := api.LiftBans(ctx, s)
	if err != nil {
		return lifted, a.unreachable(err)
	}
	defer func() { _ = res.Body.Close() }()
	return lifted, a.decodeResponse(res, &lifted)
}

func (a *app) printLifted(s v1.BanSelector, lifted v1.LiftedBans) error {
	if len(lifted.Items) == 0 {
		return codedError{
			fmt.Errorf(`unban: no ban of %q matches; "egressfleet get bans" lists them`, s.Domain), exitNotFound,
		}
	}
	var text strings.Builder
	for _, b := range lifted.Items {
		notef(&text, "lifted the ban of %s for %s\n", oneLine(b.Exit), oneLine(b.Domain))
	}
	if err := a.printResult(lifted, text.String()); err != nil {
		return err
	}
	if lifted.Pending {
		a.warn("no worker has confirmed the lift; other processes keep the bans until a worker of this release runs")
	}
	if lifted.Remaining > 0 {
		return fmt.Errorf("unban: %d more bans match; run the command again", lifted.Remaining)
	}
	return nil
}
