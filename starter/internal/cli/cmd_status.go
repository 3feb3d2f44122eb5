package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/starter/internal/control"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

const fleetStatusHelp = `Show whether the fleet is working: its proxy URL, Pools, traffic and cost, and then its
problems, worst first, each with its cause and the next step. On a terminal, problems that do not
fit the screen get one line each; -o wide shows all of them whole.

While "egressfleet run" goes on, it shows that run's pages served and missing so far. In a folder
whose fleet is not running, it shows the latest run, how that differs from the previous run of the
same command, and where its lists of missing and refused URLs are.

It asks the API. If that does not answer, it shows what Temporal and "egressfleet up" know.
It exits with 0 if all is well, and with 1 if there is a problem or a run has lost more than
--max-missing allows. It exits with 5 between runs, and whenever else the API does not answer.`

const (
	// statusTimeout exceeds the time that the API allows its own sources. Under "egressfleet up", the port of a dead
	// worker still accepts connections, so only a timeout shows that nothing answers.
	statusTimeout = 8 * time.Second
	// fallbackTimeout is how long Temporal has to answer in place of the API.
	fallbackTimeout = 4 * time.Second
)

func (a *app) fleetStatusCommand() *cobra.Command {
	var api apiOptions
	cmd := &cobra.Command{
		Use: "status", Short: "Show whether the fleet is working, and how to fix what is not", Long: fleetStatusHelp,
		Args: exactly(0), ValidArgsFunction: cobra.NoFileCompletions,
		Example: "  egressfleet status\n  egressfleet status -o json\n  egressfleet status --api 127.0.0.1:8888",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.temporal != (Temporal{}) && api.addr == "" {
				return usagef("status: calls the API first; name that fleet's API with --api")
			}

			stopProgress := a.startProgress("waiting for the API")
			s, answered, err := a.fleetStatus(cmd.Context(), api)
			stopProgress()
			if errors.Is(err, fleetdir.ErrNotRunning) {
				return a.printStoppedFolder()
			}
			if err != nil {
				return err
			}

			if err := a.printResult(s, statusText(a.view(), s)); err != nil {
				return err
			}
			switch {
			case !answered:
				return reportedError{exitUnavailable}
			case len(s.Problems) > 0, slices.ContainsFunc(s.Runs, v1.Run.FallsShort):
				return reportedError{exitFailure}
			default:
				return nil
			}
		},
	}

	api.addFlags(cmd.Flags())
	return cmd
}

// fleetStatus returns an error only if the command line, the token or the fleet that answers is wrong, or if the
// folder's fleet is not running. Any other failure is a problem.
func (a *app) fleetStatus(ctx context.Context, o apiOptions) (_ v1.FleetStatus, answered bool, _ error) {
	namesAPI := o.addr != ""
	api, err := o.newClient()
	if err != nil {
		return v1.FleetStatus{}, false, err
	}

	callCtx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	res, err := api.GetStatus(callCtx)
	if ctx.Err() != nil {
		return v1.FleetStatus{}, false, ctx.Err()
	}
	if err != nil {
		s, err := a.statusWithoutAPI(ctx, o.addr, namesAPI, err)
		return s, false, err
	}
	defer func() { _ = res.Body.Close() }()

	var s v1.FleetStatus
	err = o.decodeResponse(res, &s)
	if res.StatusCode == http.StatusUnauthorized && !namesAPI {
		if known := tokensFileProblems(); len(known) > 0 {
			return status.Of(status.Input{Now: a.Now(), Stale: true, Known: known}), true, nil
		}
	}
	switch {
	case res.StatusCode == http.StatusNotFound:
		return s, false, fmt.Errorf("status: %s has no /v1/status; upgrade that worker, or check --api", o.addr)
	case res.StatusCode >= http.StatusInternalServerError: // also from a load balancer without a backend
		s, err = a.statusWithoutAPI(ctx, o.addr, namesAPI, err)
		return s, false, err
	case err == nil && s.At.IsZero():
		return s, false, fmt.Errorf("status: %s is not the API of a fleet; check --api", o.addr)
	default:
		s.ProxyURL = reachableURL(s.ProxyURL, res.Request.URL.Hostname())
		return s, true, err
	}
}

// tokensFileProblems reports a fleet folder's unusable tokens file. A worker that has started with one may accept no
// token, and then cannot say so itself.
func tokensFileProblems() []v1.FleetProblem {
	cfg := settings.InForce() // has no tokens file outside a folder
	if cfg.API.TokensFile == "" {
		return nil
	}
	if _, err := access.Open(cfg.API.TokensFile, nil, nil); err != nil {
		return []v1.FleetProblem{status.Unusable("tokens file", "this command's token is refused", err.Error())}
	}
	return nil
}

// reachableURL replaces an unspecified address, such as 0.0.0.0, with the host through which the API was reached.
func reachableURL(proxyURL, apiHost string) string {
	u, err := url.Parse(proxyURL)
	if err != nil || !net.ParseIP(u.Hostname()).IsUnspecified() {
		return proxyURL
	}
	u.Host = net.JoinHostPort(apiHost, u.Port())
	return u.String()
}

// statusWithoutAPI asks the others who know something. If the user has named an API but no Temporal, the default one
// may belong to another fleet, and so may the folder.
func (a *app) statusWithoutAPI(ctx context.Context, addr string, namesAPI bool, failure error) (v1.FleetStatus, error) {
	in := status.Input{Stale: true}
	var process status.Process
	var temporalErr error
	var sources sync.WaitGroup
	if !namesAPI {
		sources.Go(func() {
			findings, err := supervision.AskProblems(ctx, control.ProblemsSocket)
			process = status.Process{Problems: findings.Problems, Supervised: err == nil}
		})
	}
	if !namesAPI || a.temporal != (Temporal{}) {
		sources.Go(func() { temporalErr = a.readFleet(ctx, &in) })
	}
	sources.Wait()

	in.Now = a.Now()
	in.Known = process.Problems
	in.Audited = process.Supervised
	if !process.Has(v1.ProblemWorkerDown) {
		fix := `Start it: "egressfleet up" in a fleet folder does. For a fleet elsewhere, give --api or --config.`
		if process.Supervised {
			fix = `Wait a minute: "egressfleet up" restarts it. If this lasts, state/log/worker.log says why.`
		}
		cause := "The API at " + addr + " gives no status." + explain.Quoted("Error", failure.Error())
		in.Known = append(in.Known, status.WorkerDown(cause, fix))
	}
	_, isOtherFleet := errors.AsType[otherFleetError](temporalErr)
	switch {
	case temporalErr == nil:
	case isOtherFleet, exitCodeOf(temporalErr) == exitUsage: // such as an unusable key; Temporal is not at fault
		return v1.FleetStatus{}, temporalErr
	case codec.IsUnreadable(temporalErr):
		fix := "Name the worker's settings with --config FILE, or its keys with " + config.EnvCodecKeys + "."
		in.Known = append(in.Known, status.KeyMissing("This command", temporalErr.Error(), time.Time{}, fix))
	case !process.Has(v1.ProblemTemporalDown):
		in.Known = append(in.Known, status.TemporalDown(temporalErr.Error(), time.Time{}, process.TemporalFix()))
	}
	return status.Of(in), ctx.Err()
}

// readFleet adds what Temporal has stored, which needs no worker.
func (a *app) readFleet(ctx context.Context, in *status.Input) error {
	ctx, cancel := context.WithTimeout(ctx, fallbackTimeout)
	defer cancel()
	f, done, err := a.connectToChosen(ctx)
	if err != nil {
		return err
	}
	defer done()
	proxies, err := f.List(ctx, "")
	if err != nil {
		return err
	}
	if in.Pools, err = f.ListPools(ctx, ""); err != nil {
		return err
	}
	for i := range proxies {
		in.Proxies = append(in.Proxies, &proxies[i])
	}
	in.Stale = false

	// The rest is missing until its schedule has run.
	var check providercheck.Result
	_, _ = f.LastResult(ctx, providercheck.Schedule, &check)
	in.Checks = schedules.ChecksOf(check)
	in.Prices = price.ByProvider{}
	for name, c := range in.Checks {
		in.Prices[name] = c.Prices
	}
	collection, _ := f.LastCollection(ctx)
	in.Unowned = collection.Unowned
	return nil
}
