package gateway

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/internal/supervision"
)

const (
	// pingRetryDelay follows an exit that does not answer.
	pingRetryDelay = time.Second
	// maxPings is how many exits are asked at once.
	maxPings = 32
	// answerLifetime is how long CheckExits trusts an exit's answer. A ping counts toward the provider's budget, and
	// the wait for one silent exit can last for days.
	answerLifetime = time.Minute

	waitingForExit = "waiting for an exit …"
)

// exitSearch is one look for exits.
type exitSearch struct {
	found bool

	waitingFor string // empty if the gateway knows nothing that matches
	retryAfter time.Duration
}

// CheckExits returns "" if the exits answer, and otherwise what is missing. Unlike AwaitExit, it wakes no Pool.
// It needs Options.Pools, which every supervised gateway has.
func (g *Gateway) CheckExits(ctx context.Context, want supervision.Exits) (missing string) {
	g.dispatcher.lastRequest.Touch() // as in AwaitExit
	g.opts.Ledger.AwaitKnown(ctx)
	var search exitSearch
	if want.Pool == "" && want.Proxy == "" {
		search = g.searchAnyExit(ctx, want.Count > 0)
	} else {
		search = g.pingExits(ctx, want)
	}
	if search.found {
		return ""
	}
	_ = sleep.For(ctx, search.retryAfter) // the supervisor asks again at once
	return cmp.Or(search.waitingFor, "waiting for the gateway …")
}

func (g *Gateway) searchAnyExit(ctx context.Context, isRequired bool) exitSearch {
	selection := g.selectionFor(access.Everything(), proxyselector.Selector{})
	exit, err := selection.Next()
	if err == nil {
		return g.tryExit(ctx, selection, exit)
	}
	isSpent := admission.RefusalIn(err) != nil
	pools := g.opts.Pools.Match(selection.Selector, selection.Grant)
	wantsMembers := slices.ContainsFunc(pools, func(p *v1.Pool) bool { return p.Status.DesiredReplicas > 0 })
	isExpected := isRequired || wantsMembers || selection.Loading() != nil || selection.HasStartingProxy()
	return exitSearch{found: isSpent || !isExpected, waitingFor: waitingForExit}
}

// pingExits ejects no exit. One without a health check is listed while it boots, and should be used once it is up.
func (g *Gateway) pingExits(ctx context.Context, want supervision.Exits) exitSearch {
	selector := proxyselector.Selector{Namespace: want.Namespace, Pool: want.Pool}
	exits := slices.DeleteFunc(slices.Clone(g.balancer.Candidates()), func(exit *balancer.Candidate) bool {
		isOtherProxy := want.Proxy != "" && exit.Name != want.Namespace+"/"+want.Proxy
		return isOtherProxy || !selector.Matches(exit.Attrs)
	})
	// A request can wake only a Pool that the gateway knows.
	lacksPool := want.Pool != "" && len(g.opts.Pools.Match(selector, access.Everything())) == 0
	if lacksPool || len(exits) < want.Count {
		return exitSearch{}
	}

	failures := make([]error, len(exits))
	var pings errgroup.Group
	pings.SetLimit(maxPings)
	for i, exit := range exits {
		if spent := g.opts.Ledger.Refusal(usage.Subject{Provider: exit.Attrs.Provider}); spent != nil {
			continue // it may carry nothing, and no wait would help
		}
		if exit.RespondedWithin(answerLifetime) {
			continue
		}
		pings.Go(func() error {
			failures[i] = g.dialer.Ping(ctx, exit.Proxy)
			return nil
		})
	}
	_ = pings.Wait()

	failures = slices.DeleteFunc(failures, func(err error) bool { return err == nil })
	answered := len(exits) - len(failures)
	if answered >= want.Count {
		return exitSearch{found: true}
	}
	problem := fmt.Sprintf("the gateway reaches %d of %d (%s)", answered, want.Count, proxyerr.From(failures[0]).Phrase())
	return exitSearch{waitingFor: problem, retryAfter: pingRetryDelay}
}

func (g *Gateway) selectionFor(grant *access.Grant, selector proxyselector.Selector) *balancer.Selection {
	noRest := func(string) time.Duration { return 0 }
	return g.balancer.Begin(balancer.Query{Grant: grant, Selector: selector, Rest: noRest})
}

// tryExit does not trust the fleet's status. After a stop, that still calls an exit ready which has since been deleted,
// or whose firewall admits only the address that this machine had before.
func (g *Gateway) tryExit(ctx context.Context, selection *balancer.Selection, exit *balancer.Candidate) exitSearch {
	err := g.dialer.Ping(ctx, exit.Proxy)
	if err == nil {
		return exitSearch{found: true}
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
