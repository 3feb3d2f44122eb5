package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/internal/summary"
)

const (
	exitPollInterval = 100 * time.Millisecond
	// For the first hurryFor of its wait, a run has the view refreshed early, and looks at it every hurriedPollInterval.
	// A local exit is ready in less than the second between two usual refreshes. An exit that takes longer is a VM, for
	// which that second matters little, and whose boot would otherwise cost minutes of listings.
	hurryFor            = 5 * time.Second
	hurriedPollInterval = 25 * time.Millisecond
	// hopelessAfter is how long the gateway believes that a run's exit may come although it sees none on its way. Its view
	// lags behind a Pool that has just been applied, and behind the status of one that had stalled before a stop.
	hopelessAfter = 20 * time.Second
	// stragglerWait is how long a run that has one exit waits for the rest.
	stragglerWait = 3 * time.Minute
	// startMargin ends the wait for stragglers early enough to tell the run before its --start-timeout.
	startMargin = 3 * time.Second
	// progressInterval is how often a run is told that nothing has changed.
	progressInterval = 30 * time.Second
	// minProgressInterval keeps the quick steps of a local exit from filling the terminal.
	minProgressInterval = time.Second
)

// AwaitExit returns once one of a run's exits has answered, and the others that are starting are ready too. A client
// keeps the connections that it opens at its start, so a later exit would be paid for and never used.
//
// It wakes the run's Pools, and reports its progress as in a runlink.Waiting. It fails if the run's token or user name
// is wrong, or if no exit is on its way. It also fails if a budget is spent, because a crawler that gets only refusals
// still overwrites the results of its previous run.
func (g *Gateway) AwaitExit(
	ctx context.Context, port *runport.Port, progress func(text, cause string),
) (warning string, _ error) {
	s := &runStart{gateway: g, port: port, progress: progress, began: time.Now()}
	if err := s.awaitFirst(ctx); err != nil {
		return "", err
	}
	if err := s.awaitRest(ctx); err != nil {
		return "", err
	}
	if s.outlook.Spent != nil {
		return "", g.explainSpent(s.outlook.Spent)
	}
	for _, p := range s.usable {
		if e, isReady := v1.EndpointOf(*p); isReady {
			port.NoteReady(cmp.Or(e.EgressIP, e.IP), e.Provider)
		}
	}
	// "egressfleet status" also shows faulty budgets, but a fleet that exists only for a run is gone too soon.
	grant := s.selection.Grant
	warnings := slices.Concat(g.opts.Ledger.Faults(), g.describePauses(grant), g.describeSlowdowns(grant))
	if s.boot.Ready < s.boot.Wanted {
		warnings = append(warnings, strings.TrimSuffix("going ahead with "+s.boot.String()+"; "+s.boot.LastProbe(), "; "))
	}
	return strings.Join(warnings, "\n"), nil
}

// explainSpent adds the cause of an unknown usage. The refusal leaves that to "egressfleet status", which a run's fleet
// does not last long enough to answer.
func (g *Gateway) explainSpent(refusal *proxyerr.Error) error {
	for _, b := range g.opts.Ledger.Report() {
		if b.State == v1.BudgetUnknown {
			return errors.New(refusal.Phrase() + ": " + b.Error)
		}
	}
	return errors.New(refusal.Details)
}

// runStart is one call of AwaitExit.
type runStart struct {
	gateway  *Gateway
	port     *runport.Port
	progress func(text, cause string)
	began    time.Time

	toldText, toldCause string
	toldAt              time.Time

	// refresh sets the rest.
	selection *balancer.Selection
	outlook   admission.Outlook
	usable    []*v1.Proxy
	boot      summary.Boot
	failovers []string
}

func (s *runStart) refresh(ctx context.Context) error {
	g := s.gateway
	id, err := g.dispatcher.auth.ofRun(s.port, "")
	if err == nil {
		err = id.checkNamespace()
	}
	if err != nil {
		return errors.New(proxyerr.From(err).Details)
	}
	g.dispatcher.lastRequest.Touch() // the view of an idle gateway would show a new exit seconds late
	s.selection = g.selectionFor(id.grant, id.name.Selector)
	s.outlook = g.admission.Prepare(ctx, s.selection)
	selected, fleet := s.selection.Fleet()
	s.usable = slices.DeleteFunc(selected, func(p *v1.Proxy) bool {
		return g.opts.Ledger.Refusal(usage.Subject{Provider: p.Spec.Provider}) != nil
	})
	// Beside "up", each run would otherwise wait anew for the same bad guest.
	overdue := s.began.Add(-stragglerWait)
	s.boot = summary.BootOf(s.outlook.Pools, s.usable, fleet, overdue)
	s.failovers = explain.Failovers(s.outlook.Pools, s.usable, fleet)
	return nil
}

func (s *runStart) awaitFirst(ctx context.Context) error {
	lastExpected := time.Now()
	for {
		if err := s.refresh(ctx); err != nil || s.outlook.Spent != nil {
			return err
		}
		search := exitSearch{waitingFor: s.describe()}
		if exit, err := s.selection.Next(); err == nil {
			search = s.gateway.tryExit(ctx, s.selection, exit)
		}
		if search.found {
			return nil
		}
		hasWorkingExit := s.selection.HasWorkingExit()
		isLoading := s.selection.Loading() != nil
		willReplace := s.isMakingRoom() || len(s.failovers) > 0
		if hasWorkingExit || isLoading || s.outlook.Expected || s.selection.HasStartingProxy() || willReplace {
			lastExpected = time.Now()
		}
		if time.Since(lastExpected) >= hopelessAfter {
			return errors.New("no exit is ready or starting: " + cmp.Or(search.waitingFor,
				"the fleet has no Pool, proxy or list entry that --user and --token allow; check them and pool.yaml"))
		}
		s.tell(cmp.Or(search.waitingFor, waitingForExit))
		if err := s.pause(ctx, search.retryAfter); err != nil {
			return err
		}
	}
}

// pause returns when it is time for the next look at the fleet, and no sooner than after atLeast.
func (s *runStart) pause(ctx context.Context, atLeast time.Duration) error {
	interval := exitPollInterval
	hurry := s.gateway.opts.HurryView
	if hurry != nil && time.Since(s.began) < hurryFor {
		hurry()
		interval = hurriedPollInterval
	}
	return sleep.For(ctx, max(interval, atLeast))
}

// isMakingRoom reports whether a member is being deleted while more are wanted. Without a surge, that is all that shows
// of the replacement of a bad guest.
func (s *runStart) isMakingRoom() bool {
	isLeaving := func(p *v1.Proxy) bool { return p.Metadata.Pool != "" && p.Status.Phase == v1.PhaseDeleting }
	return s.boot.Wanted > 0 && slices.ContainsFunc(s.usable, isLeaving)
}

// awaitRest sends no pings. The exits that it waits for have just passed their first probe.
func (s *runStart) awaitRest(ctx context.Context) error {
	limit := stragglerWait
	if !s.port.StartBy.IsZero() {
		limit = min(limit, time.Until(s.port.StartBy)-startMargin)
	}
	deadline := time.Now().Add(limit)
	for s.outlook.Spent == nil && s.boot.Awaited && time.Now().Before(deadline) {
		s.tell(fmt.Sprintf("%s; the command starts by %s at the latest", s.boot, s.clock(deadline)))
		if err := s.pause(ctx, 0); err != nil {
			return err
		}
		if err := s.refresh(ctx); err != nil {
			return err
		}
	}
	return nil
}

// describe returns "" if the gateway knows nothing that the run could use.
func (s *runStart) describe() string {
	isBooting := len(s.usable) > 0 && s.boot.Awaited
	hasOnlyProxies := len(s.outlook.Pools) == 0 && s.boot.Wanted > 0
	if isBooting || hasOnlyProxies {
		return s.boot.String()
	}
	var lines []string
	for _, p := range s.outlook.Pools {
		lines = append(lines, summary.PoolLine(*p))
	}
	lines = append(lines, s.failovers...)
	return strings.Join(lines, "\n")
}

func (s *runStart) tell(text string) {
	cause := s.boot.LastProbe()
	interval := minProgressInterval
	if text == s.toldText && cause == s.toldCause {
		interval = progressInterval
	}
	if time.Since(s.toldAt) < interval {
		return
	}
	s.toldText = text
	s.toldCause = cause
	s.toldAt = time.Now()
	s.progress(fmt.Sprintf("after %s: %s", s.clock(s.toldAt), text), cause)
}

// clock returns the time from the beginning of the wait to t.
func (s *runStart) clock(t time.Time) time.Duration { return t.Sub(s.began).Round(time.Second) }

// describePauses returns a line for each of the longest pauses that a run inherits. Its client would otherwise only see
// its requests time out.
func (g *Gateway) describePauses(grant *access.Grant) []string {
	const maxLines = 3
	paused := g.pausedSites(grant)
	sites := slices.SortedFunc(maps.Keys(paused), func(a, b string) int { return paused[b].Compare(paused[a]) })
	var lines []string
	for _, site := range sites[:min(len(sites), maxLines)] {
		left := max(time.Until(paused[site]), time.Second)
		cause := " has asked for a pause, which ends in "
		if g.isPausedAfterErrors(site) {
			cause = " has answered with server errors, so it is paused for another "
		}
		lines = append(lines, site+cause+explain.Duration(left))
	}
	return lines
}
