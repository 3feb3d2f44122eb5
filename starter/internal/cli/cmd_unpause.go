package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

const unpauseHelp = `Lift the pause that a site has asked for with 429, Retry-After or a pauseStatus, and end the
slowdown that follows it. "egressfleet top" shows both. The site's next refusal pauses it again, and
a site may ban a client that does not wait. A site with neither is not an error.

A site that is slow to answer keeps its lower rate. "egressfleet help site-rules" has the way out.

The command calls the API, which audits it. It exits with 5 if a gateway did not answer.

` + gatewaysHelp

func (a *app) unpauseCommand() *cobra.Command {
	api := apiOptions{scope: access.ScopeWrite}
	cmd := &cobra.Command{
		Use: "unpause SITE", Short: "Lift the pause that a site has asked for", Long: unpauseHelp, Args: exactly(1),
		Example: "  egressfleet unpause shop.example",
		ValidArgsFunction: func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return a.offerPausedSites(cmd.Context(), api), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			site, err := parseSite("unpause", args[0])
			switch {
			case err != nil:
				return err
			case a.temporal != (Temporal{}) && api.addr == "":
				return usagef("unpause: calls the API, not Temporal; name that fleet's API or gateway with --api")
			}

			defer a.startProgress("waiting for the API")()
			result, err := api.unpause(cmd.Context(), site)
			if err != nil {
				return err
			}
			a.nameChangedAPI(api)
			return a.printUnpaused(result)
		},
	}

	api.addFlags(cmd.Flags())
	return cmd
}

func (a *apiOptions) unpause(ctx context.Context, site string) (result v1.Unpaused, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	api, err := a.newClient()
	if err != nil {
		return result, err
	}
	res, err := api.UnpauseSite(ctx, v1.SiteSelector{Site: site})
	if err != nil {
		return result, a.unreachable(err)
	}
	defer func() { _ = res.Body.Close() }()
	err = a.decodeResponse(res, &result)
	return result, err
}

func (a *app) printUnpaused(result v1.Unpaused) error {
	if err := a.printResult(result, unpausedText(a.view(), result)); err != nil {
		return err
	}
	silent := silentGateways(result.Gateways)
	if len(silent) == 0 {
		return nil
	}
	err := fmt.Errorf("unpause: %s, so the site may still be paused there; run the command again",
		strings.Join(silent, "; "))
	return codedError{err, exitUnavailable}
}

func unpausedText(v view, result v1.Unpaused) string {
	site := oneLine(result.Site)
	var b strings.Builder
	if !result.PausedUntil.IsZero() {
		notef(&b, "lifted the pause of %s, which had %s left\n", site, age(result.PausedUntil, v.now))
	}
	switch {
	case result.Exits == 1:
		notef(&b, "lifted the pause of 1 exit for %s\n", site)
	case result.Exits > 1:
		notef(&b, "lifted the pauses of %d exits for %s\n", result.Exits, site)
	}
	wasPaused := b.Len() > 0

	if result.SpacingSeconds > 0 {
		notef(&b, "ended the slowdown of %s, which allowed %s\n", site, traffictext.Pace(result.SpacingSeconds))
	}
	if result.SlowedExits > 0 {
		notef(&b, "ended the slowdown of %s for %s\n", explain.Plural(result.SlowedExits, "exit"), site)
	}

	switch silent := len(silentGateways(result.Gateways)); {
	case wasPaused:
		b.WriteString("The site's next refusal starts another pause.\n")
	case b.Len() > 0:
		b.WriteString("The site's refusals caused that slowdown, and further ones start another.\n")
	case silent == 0:
		notef(&b, "%s is not paused\n", site)
	case silent < len(result.Gateways):
		notef(&b, "%s is not paused on the gateways that answered\n", site)
	}
	return b.String()
}

// offerPausedSites discards errors, because any output would garble the user's command line.
func (a *app) offerPausedSites(ctx context.Context, options apiOptions) (offers []string) {
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	api, err := options.newClient()
	if err != nil {
		return nil
	}
	s, err := topOptions{order: traffictext.Orders()[0], limit: traffictext.MaxLimit, api: options}.fetch(ctx, api)
	if err != nil {
		return nil
	}
	for _, site := range pausedSites(s.Sites) {
		offers = append(offers, oneLine(site.Name)+"\t"+age(site.PausedUntil, a.Now())+" left")
	}
	for _, site := range s.Sites {
		isSlowedByRefusals := site.Slowdown != nil && site.Slowdown.ResponseSeconds == 0
		if isSlowedByRefusals && site.PausedUntil.IsZero() {
			offers = append(offers, oneLine(site.Name)+"\tslowed")
		}
	}
	return offers
}
