package balancer

import (
	"context"
	"time"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

const (
	// maxAttempts limits the attempts of a request that may have reached the site or that timed out. An
	// attempt that ejects its upstream without a timeout is cheap, and is not counted.
	maxAttempts = 3
	// maxTries limits all attempts, counted or not.
	maxTries = 10
)

// tlsPort is where a client always expects an answer to its first bytes.
const tlsPort = 443

// Reasons why a request has no upstream.
var (
	ErrFleetUnknown = proxyerr.NoUpstream("the gateway has no current list of proxies; check its connection to Temporal")
	errListUnknown  = proxyerr.NoUpstream("the gateway has no current list of proxies; " +
		"check gateway.upstreamsFile or gateway.upstreamsURL, and the gateway's log")
	ErrNoMatch   = proxyerr.NoUpstream("no ready proxy matches the user name and the token")
	ErrAllBanned = proxyerr.NoUpstream("the site has banned every matching exit")
)

// Query is what the balancer knows of a request.
type Query struct {
	Grant       *access.Grant
	Selector    proxyselector.Selector // of the user name; see Selection.Wanted
	Session     string                 // sticky id
	Destination Destination
	UserAgent   string // of a plain request

	// Stay, if set, is that of the client's connection. A sticky id comes first.
	Stay *Stay
	// MaxStay, unless it is 0, is how long the Stay keeps one exit.
	MaxStay time.Duration

	// Rest returns how long an exit must not be used for the site. Next requires it.
	Rest func(exitID string) time.Duration

	// Only, if set, reports whether an exit may be used. A sticky id whose exit may not be used keeps its pin.
	Only func(exitID string) bool
	// Prefer, if set, reports whether an exit is to be tried before the others.
	Prefer func(exitID string) bool

	// DeniedExit, if set, got a ban's status for the request, which now needs another exit.
	DeniedExit *Candidate
	// Suspected is required with DeniedExit. It reports whether the site may have banned an exit.
	Suspected func(exitID string) bool
}

// Selection chooses the upstreams for the attempts of one request, and learns from their results.
// Calls to Next and to the methods that take a result must not overlap.
type Selection struct {
	Query
	balancer  *Balancer
	*attempts // nil after the success, because a tunnel may stay open for hours
}

// attempts is what a Selection keeps between two attempts.
type attempts struct {
	group    *group
	stalePin *Candidate        // the sticky id's pinned candidate, if it has left the group or is banned
	moving   bool              // the sticky id is pinned, but this attempt needs another candidate
	tried    []*Candidate      // and failed
	failures []*proxyerr.Error // parallel to tried
	counted  int               // failures that count towards maxAttempts
	suspects []suspect         // failed the request, perhaps through the site's fault
	skipped  []*Candidate      // passed over as ejected or avoided, and due for a check

	// See offline.go.
	offline                    []*Candidate // may have failed because they have lost their network
	evidenceBeforeAttempt      evidence
	seemedOfflineBeforeAttempt bool
	isTrial                    bool

	hasStartedOver bool
}

// Begin starts the selection for a request.
func (b *Balancer) Begin(q Query) *Selection {
	return &Selection{Query: q, balancer: b, attempts: new(attempts)}
}

// Next returns the upstream for the next attempt. Its error is a RestingError, or a refusal for the client.
func (sel *Selection) Next() (*Candidate, error) {
	return sel.balancer.pick(sel.balancer.inventory.current(), sel)
}

// Availability is the state of the exits that a request may use.
type Availability int

// The states of a request's exits.
const (
	None       Availability = iota // no exit matches, or all that do are banned or ruled out
	AllEjected                     // Next would still return one of them
	Working                        // at least one is not ejected
)

// Available returns the state of the selection's exits. With None, it also returns the error that Next would return
// for a first attempt. It ignores rests, chooses nothing, and may be called at any time.
func (sel *Selection) Available() (Availability, error) {
	b := sel.balancer
	t := b.inventory.current()
	banned := b.opts.Bans.For(sel.Destination.Host)
	b.mu.Lock()
	defer b.mu.Unlock()
	g, err := b.group(t, sel)
	if err != nil {
		return None, err
	}

	hasEjected := false
	for _, m := range g.candidates {
		if banned(m.ExitID) || sel.excludes(m) || !sel.permits(m) {
			continue
		}
		if !m.IsEjected() {
			return Working, nil
		}
		hasEjected = true
	}
	if hasEjected {
		return AllEjected, nil
	}
	return None, ErrAllBanned
}

// HasWorkingExit reports whether Available would return Working.
func (sel *Selection) HasWorkingExit() bool {
	availability, _ := sel.Available()
	return availability == Working
}

// Loading returns the refusal for a request that matches no upstream so far, but may match one that the gateway
// does not know yet. Otherwise it returns nil.
func (sel *Selection) Loading() error {
	b := sel.balancer
	t := b.inventory.current()
	b.mu.Lock()
	defer b.mu.Unlock()
	wanted, refusal := sel.Wanted()
	anyEntry := proxyselector.Attributes{Provider: staticProvider, Region: wanted.Region}
	switch {
	case refusal != nil, len(b.groupFor(t, wanted, sel.Grant).candidates) > 0:
		return nil
	case b.inventory.awaitsFleet():
		return ErrFleetUnknown
	case t.listUnknown && wanted.Matches(anyEntry):
		return errListUnknown
	default:
		return nil
	}
}

// IsBanned reports whether the request's site has banned m's exit.
func (sel *Selection) IsBanned(m *Candidate) bool {
	return sel.balancer.opts.Bans.For(sel.Destination.Host)(m.ExitID)
}

func (sel *Selection) excludes(m *Candidate) bool {
	return sel.DeniedExit != nil && m.ExitID == sel.DeniedExit.ExitID
}

func (sel *Selection) permits(m *Candidate) bool { return sel.Only == nil || sel.Only(m.ExitID) }

// HasUntried reports whether the request's group has an upstream that it has not tried. Next may still pass that over.
func (sel *Selection) HasUntried() bool {
	return sel.group != nil && len(sel.tried) < len(sel.group.candidates)
}

// MayRetry reports whether the request has an attempt left.
func (sel *Selection) MayRetry() bool {
	return sel.counted < maxAttempts && len(sel.tried) < maxTries && !sel.HasFailedTrial()
}

// Failed notes that m failed an attempt, and reports whether that ejected it. final says that the request
// cannot be repeated, so only a later one can show whether the site was at fault.
func (sel *Selection) Failed(m *Candidate, failure *proxyerr.Error, final bool) (ejected bool) {
	b := sel.balancer
	sel.tried = append(sel.tried, m)
	sel.failures = append(sel.failures, failure)
	if failure.Fault != proxyerr.FaultTarget {
		m.RecordFailure()
		b.probes.add(m)
	}
	unconfirmed := suspect{Candidate: m, empty: failure.EmptyTunnel}
	switch {
	case failure.Blameless:
	case isOwnFault(m, sel.Destination, failure):
		ejected = b.ejectFor(m, failure)
	case final:
		b.health.addSuspect(sel.Destination, unconfirmed)
	default:
		sel.suspects = append(sel.suspects, unconfirmed)
	}
	if !ejected || failure.IsTimeout() {
		sel.counted++
	}
	return ejected
}

// Abandoned notes that the client gave up waiting for m. A client whose timeout is shorter than the
// gateway's would otherwise meet the same hanging or frozen upstream for ever. inTunnel says that m may
// have opened a tunnel to the site.
func (sel *Selection) Abandoned(m *Candidate, inTunnel bool) {
	sel.balancer.health.addSuspect(sel.Destination, suspect{Candidate: m, empty: inTunnel})
	sel.balancer.checks.add(m, func(ctx context.Context) { sel.balancer.ejectIfSilent(ctx, m) })
}

// Succeeded notes that m served the request. answered says that the site has responded, which an open
// tunnel does not show.
//
// The target evidently works, so this is also the moment to blame the upstreams that failed it, and to
// check those that the request passed over.
func (sel *Selection) Succeeded(m *Candidate, answered bool) {
	b := sel.balancer
	m.succeed(sel.Destination.Site)
	confirmed := b.health.recordSuccess(sel.Destination, m, proof{connects: true, carriesData: answered})
	for _, failure := range sel.suspects {
		if failure.Proxy != m.Proxy {
			confirmed = append(confirmed, failure)
		}
	}
	b.blame(sel.Destination, confirmed)
	for _, c := range b.recordSuccess(sel, m) {
		b.checks.add(c.Candidate, func(ctx context.Context) { b.runCheck(ctx, c) })
	}
	sel.attempts = nil
}

// TunnelEnded notes whether a tunnel through m carried an answer from the site.
func (sel *Selection) TunnelEnded(m *Candidate, sent, received int64) {
	if sel.Destination.Port != tlsPort || sent == 0 {
		return
	}
	b := sel.balancer
	if received == 0 {
		b.health.addSuspect(sel.Destination, suspect{Candidate: m, empty: true})
		return
	}
	confirmed := b.health.recordSuccess(sel.Destination, m, proof{carriesData: true})
	b.blame(sel.Destination, confirmed)
}
