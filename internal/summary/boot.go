package summary

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// Boot is how far the proxies that a client may use have got with their start.
type Boot struct {
	Ready, Wanted int
	// Awaited is true if some that are not ready can be expected soon.
	Awaited bool

	// These describe the proxies that are not ready.
	creating, starting, probing, failed int
	failure, lastProbe                  string // of the first that has one
}

// BootOf takes the Pools that can serve a client, and the proxies that it may use. fleet also has the proxies that the
// client's selector leaves out. A proxy whose phase began before overdue is not awaited.
func BootOf(pools []*v1.Pool, usable, fleet []*v1.Proxy, overdue time.Time) (b Boot) {
	isFull := map[string]bool{} // by the Pool's namespace and name
	for _, pool := range pools {
		m := pool.Metadata
		// The Pool's own counts follow its members by some seconds, and are those of an idle Pool until it has woken.
		ready, existing := countMembers(m, fleet)
		isFull[m.Namespace+"/"+m.Name] = ready >= pool.Spec.Size()
		isGrowing := pool.Asleep() || pool.Status.Phase == v1.PoolProgressing || isRetrying(pool)
		missing := max(pool.Spec.Size()-existing, 0)
		b.Wanted += missing
		if missing > 0 && isGrowing {
			b.creating += missing
			b.Awaited = true
		}
	}

	for _, p := range usable {
		m := p.Metadata
		_, isReady := v1.EndpointOf(*p)
		isSpare := isFull[m.Namespace+"/"+m.Pool] // as during a rotation
		switch {
		case isReady:
			b.Ready++
			b.Wanted++
		case isSpare, p.Status.Held, p.Status.Phase == v1.PhaseDeleting:
		default:
			isOnItsWay := b.addUnready(p)
			isOverdue := !p.Status.Since.IsZero() && p.Status.Since.Before(overdue)
			if isOnItsWay && !isOverdue {
				b.Awaited = true
			}
		}
	}
	return b
}

// isRetrying reports whether a Pool is stalled by an error that may pass. It deletes a failed member a moment before it
// creates the next.
func isRetrying(pool *v1.Pool) bool {
	stalled, _ := pool.Status.Condition(v1.ConditionStalled)
	isPermanent := PoolCause(pool.Status, stalled).Reason == v1.ReasonPermanentError
	return slices.Contains(passingErrors, stalled.Reason) && !isPermanent
}

func countMembers(pool v1.Metadata, proxies []*v1.Proxy) (ready, existing int) {
	for _, p := range proxies {
		if p.Metadata.Namespace != pool.Namespace || p.Metadata.Pool != pool.Name || p.Status.Phase == v1.PhaseDeleting {
			continue
		}
		existing++
		if _, isReady := v1.EndpointOf(*p); isReady {
			ready++
		}
	}
	return ready, existing
}

// A proxy soon tries again after the first of these errors, but not after the second.
var (
	passingErrors = []string{v1.ReasonTransientError, v1.ReasonCreateFailed}
	lastingErrors = []string{
		v1.ReasonQuotaExceeded, v1.ReasonMaxInstancesReached, v1.ReasonProvisioningTimeout, v1.ReasonProviderNotListed,
	}
)

func (b *Boot) addUnready(p *v1.Proxy) (isOnItsWay bool) {
	s := p.Status
	provisioned, _ := s.Condition(v1.ConditionProvisioned)
	isStuck := s.Phase == v1.PhaseBlocked || slices.Contains(lastingErrors, provisioned.Reason)
	b.Wanted++
	switch {
	case s.Serving():
		b.probing++
		if health, _ := s.Condition(v1.ConditionHealthy); health.Reason != v1.ReasonNotProbed && health.Message != "" {
			b.lastProbe = cmp.Or(b.lastProbe, p.Metadata.Name+": "+health.Message)
		}
		return s.AwaitingProbe
	case isStuck, slices.Contains(passingErrors, provisioned.Reason):
		b.failed++
		b.failure = cmp.Or(b.failure, p.Metadata.Name+": "+provisioned.Message)
		return !isStuck
	case s.ProviderID != "":
		b.starting++
		return true
	default:
		b.creating++
		return true
	}
}

// String returns a text such as "1 of 4 exits ready, 3 running without a working proxy yet".
func (b Boot) String() string {
	text := fmt.Sprintf("%d of %d exits ready", b.Ready, b.Wanted)
	add := func(n int, stage string) {
		if n > 0 {
			text += fmt.Sprintf(", %d %s", n, stage)
		}
	}
	add(b.probing, "running without a working proxy yet")
	add(b.starting, "starting")
	add(b.creating, "being created")
	add(b.failed, "with an error ("+plaintext.PrintableLine(b.failure)+")")
	return text
}

// LastProbe returns "" unless an instance is running without a working proxy. A failed probe is normal during a boot,
// and worth quoting only once the wait is over.
func (b Boot) LastProbe() string {
	switch {
	case b.probing == 0:
		return ""
	case b.lastProbe == "":
		return "no probe has passed, and the result of the first is not recorded yet"
	default:
		return "the last probe of " + plaintext.PrintableLine(b.lastProbe)
	}
}
