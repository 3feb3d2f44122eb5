package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func (a *app) providersCommand() *cobra.Command {
	var api apiOptions
	cmd := &cobra.Command{
		Use: "providers", Short: "List the providers that the API process has loaded", Args: exactly(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			defer a.startProgress("waiting for the API")()
			list, err := api.listProviders(cmd.Context())
			if err != nil {
				return err
			}
			return a.printProviders(list)
		},
	}
	api.addFlags(cmd.Flags())
	return cmd
}

// listProviders calls the API, because Temporal does not know which configuration a process has
// loaded.
func (a apiOptions) listProviders(ctx context.Context) (list v1.ProviderList, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	api, err := a.newClient()
	if err != nil {
		return list, err
	}
	res, err := api.ListProviders(ctx)
	if err != nil {
		return list, a.unreachable(err)
	}
	defer func() { _ = res.Body.Close() }()
	return list, a.decodeResponse(res, &list)
}

func (a *app) printProviders(list v1.ProviderList) error {
	return a.printResult(list, providerTable(a.view(), list))
}

func checkSummary(c *v1.ProviderCheck) string {
	switch {
	case c == nil:
		return "not yet"
	case !c.Supported:
		return "unsupported"
	}
	ready := 0
	for _, t := range c.Targets {
		if t.Ready {
			ready++
		}
	}
	return fmt.Sprintf("%d of %d ready", ready, len(c.Targets)+c.Unlisted)
}

// providerTable renders the providers, their targets and any error in the providers file.
func providerTable(v view, list v1.ProviderList) string {
	rows, targets := [][]string{{"NAME", "TYPE", "AGE", "CHECK"}}, targetHeader()
	for _, p := range list.Items {
		rows = append(rows, []string{p.Name, p.Type, age(v.now, p.LoadedAt), checkSummary(p.Check)})
		if p.Check != nil && p.Check.Supported {
			targets = append(targets, targetRows(p.Name, *p.Check, v.now)...)
		}
	}

	text := "no providers\n"
	if len(list.Items) > 0 {
		text = v.Table("", rows)
	}
	if len(targets) > 1 {
		text += "\n" + v.Table("", targets)
	}
	text += priceTable(v, list.Items)
	if list.Checks.Error != "" {
		text += "\nchecks: " + oneLine(list.Checks.Error) + "\n"
	}

	switch c := list.Configuration; c.State {
	case v1.ConfigurationLoaded:
		return text
	case v1.ConfigurationRetained:
		return text + fmt.Sprintf("\n%s has been invalid for %s; using providers loaded %s earlier: %s\n",
			oneLine(c.File), age(v.now, c.Since), age(c.Since, c.LoadedAt), oneLine(c.Error))
	default:
		return text + fmt.Sprintf("\n%s has been invalid for %s and was never loaded: %s\n",
			oneLine(c.File), age(v.now, c.Since), oneLine(c.Error))
	}
}
