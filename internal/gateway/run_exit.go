package gateway

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/summary"
)

const (
	exitPollInterval = 100 * time.Millisecond
	// pingRetryDelay follows an exit that does not answer.
	pingRetryDelay = time.Second
	// hopelessAfter is how long the gateway believes that a run's exit may come although it sees none on its way. Its view
	// lags behind a Pool that has just been applied, and behind the status of one that had stalled before a stop.
	hopelessAfter = 20 * time.Second
)

// exitSearch is one look for a run's exit.
type exitSearch struct {
	found   bool
	warning string // if found; in lines

	waitingFor string // empty if the gateway knows nothing that matches
	isExpected bool   // one is on its way
	retryAfter time.Duration
}

// AwaitExit returns once one of a run's exits has answered. It wakes the run's Pools, and calls progress whenever what
// it waits for changes. It fails if the run's token or user name is wrong, or if no exit is on its way.
//
// If a budget is spent, no wait would help. The run may then start, and gets the refusals of that rule.
func (g *Gateway) AwaitExit(ctx context.Context, port *runport.Port, progress func(string)) (warning string, _ error) {
	lastExpected := time.Now()
	told := ""
	for {
		id, err := g.dispatcher.auth.ofRun(port, "")
		if err == nil {
			err = id.checkNamespace()
		}
		if err != nil {
			return "", errors.New(proxyerr.From(err).Details)
		}
		g.dispatcher.lastRequest.Touch() // the view of an idle gateway would show a new exit seconds late
		search := g.searchExit(ctx, id)
		if search.found {
			return search.warning, nil
		}
		if search.isExpected {
			lastExpected = time.Now()
		}
		if time.Since(lastExpected) >= hopelessAfter {
			return "", errors.New("no exit is ready or starting: " + cmp.Or(search.waitingFor,
				"the fleet has no Pool, proxy or list entry that --user and --token allow; check them and pool.yaml"))
		}
		if text := cmp.Or(search.waitingFor, "waiting for an exit …"); text != told {
			told = text
			progress(text)
		}
		if err := sleep.For(ctx, max(search.retryAfter, exitPollInterval)); err != nil {
			return "", err
		}
	}
}

func (g *Gateway) searchExit(ctx context.Context, id identity) (search exitSearch) {
	selection := g.balancer.Begin(balancer.Query{
		Grant:    id.grant,
		Selector: id.name.Selector,
		Rest:     func(string) time.Duration { return 0 },
	})
	outlook := g.admission.Prepare(ctx, selection)
	if outlook.Spent != nil {
		return exitSearch{found: true, warning: outlook.Spent.Details}
	}
	exit, err := selection.Next()
	if err == nil {
		search = g.tryExit(ctx, selection, exit)
	}
	hasUntried, _ := selection.Available()
	isLoading := selection.Loading() != nil
	search.isExpected = hasUntried || isLoading || outlook.Expected || selection.HasStartingProxy()
	if exit != nil {
		return search
	}
	var lines []string
	for _, p := range outlook.Pools {
		lines = append(lines, summary.PoolLine(*p))
	}
	search.waitingFor = strings.Join(lines, "\n")
	return search
}

// tryExit does not trust the fleet's status. After a stop, that still calls an exit ready which has since been deleted,
// or whose firewall admits only the address that this machine had before.
func (g *Gateway) tryExit(ctx context.Context, selection *balancer.Selection, exit *balancer.Candidate) exitSearch {
	err := g.dialer.Ping(ctx, exit.Proxy)
	if err == nil {
		// The status has the faults too, but nobody sees that of a fleet which exists only during a run.
		warnings := slices.Concat(g.opts.Ledger.Faults(), g.describePauses(selection.Grant))
		return exitSearch{found: true, warning: strings.Join(warnings, "\n")}
	}
	failure := proxyerr.From(err)
	if ctx.Err() == nil {
		selection.Failed(exit, failure, false) // which asks for a health check, and so starts the repair
	}
	problem := "no exit has answered yet (" + failure.Phrase() + ")"
	if exit.Listed {
		problem += "; check the proxies in gateway.upstreamsFile or gateway.upstreamsURL"
	}
	return exitSearch{waitingFor: problem, retryAfter: pingRetryDelay}
}

// describePauses returns a line for each of the longest pauses that a run inherits. Its client would otherwise only see
// its requests time out.
func (g *Gateway) describePauses(grant *access.Grant) []string {
	const maxLines = 3
	paused := g.pausedSites(grant)
	sites := slices.SortedFunc(maps.Keys(paused), func(a, b string) int { return paused[b].Compare(paused[a]) })
	var lines []string
	for _, site := range sites[:min(len(sites), maxLines)] {
		lines = append(lines, site+" has asked for a pause, which ends in "+explain.Duration(time.Until(paused[site])))
	}
	return lines
}
