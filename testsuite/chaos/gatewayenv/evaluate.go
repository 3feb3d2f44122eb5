package gatewayenv

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

const (
	// signalDelay allows for the time between recording a fault and the signal taking effect.
	signalDelay = 250 * time.Millisecond
	// freezeDetection is the gateway's 10 s attempt timeout, plus time for a request to start it.
	freezeDetection = 12 * time.Second
	maxMessages     = 20 // per kind of violation
)

// observations are the input of evaluate.
type observations struct {
	requests          []request
	faults            []fault
	required          []FaultKind
	siteFaults        siteObservations
	direct, leftovers []string
	violations        []string // found by the scenario
	baseline, final   resources
}

type result struct {
	observations
	inside                         int // failures that a fault explains
	lost, corrupt, replayed, moved int
	keptAlive                      int // drains that began while a keep-alive client was using the proxy
	siteLost, siteWasted           int // see checkSiteFaults
	messages                       scenario.Violations
	hits                           map[FaultKind]int // requests that each kind of fault caught in flight
}

func evaluate(o observations) *result {
	res := &result{observations: o, hits: map[FaultKind]int{}, messages: slices.Clone(o.violations)}
	previous := map[string][]request{} // by sticky id: the last to finish, and those that overlapped it
	for _, r := range o.requests {
		if r.deliveries > 1 && r.protocol != plainGET {
			res.addf(&res.replayed, "replayed: %s", r)
		}
		if r.err != nil {
			res.attribute(r)
			continue
		}
		res.countDrained(r)
		if r.session != "" {
			res.checkSticky(previous[r.session], r)
			ended := func(a request) bool { return !a.end.After(r.start) }
			previous[r.session] = append(slices.DeleteFunc(previous[r.session], ended), r)
		}
	}
	res.countKeptAlive()
	res.checkSiteFaults()
	res.checkSurroundings()
	return res
}

func (res *result) addf(count *int, format string, args ...any) {
	if *count >= maxMessages {
		*count++
		return
	}
	res.messages.Addf(count, format, args...)
}

// attribute excuses a failure only if there is evidence that it went to a killed or frozen proxy.
func (res *result) attribute(r request) {
	if errors.Is(r.err, errCorrupt) {
		res.addf(&res.corrupt, "corrupt: %s: %v", r, r.err)
		return
	}
	for _, f := range res.faults {
		if f.kind.planned() || !f.carried(r) || r.end.Before(f.at) {
			continue
		}
		if r.start.Sub(f.at) <= signalDelay {
			res.inside++
			res.hits[f.kind]++
			return
		}
	}
	res.addf(&res.lost, "lost: %s: %v", r, r.err)
}

// carried reports whether r's last attempt went to the fault's proxy. If both the gateway and the
// site name a proxy, they must agree.
func (f fault) carried(r request) bool {
	if r.exitIP == "" {
		return r.nextHop == f.proxy
	}
	return r.exitIP == f.ip && (r.nextHop == "" || r.nextHop == f.proxy)
}

// countDrained counts a successful request that an immediate stop of its proxy would have cut.
func (res *result) countDrained(r request) {
	for _, f := range res.faults {
		if f.kind.planned() && f.carried(r) && r.start.Before(f.at) && r.end.Sub(f.at) > 2*stopGrace {
			res.hits[f.kind]++
		}
	}
}

// countKeptAlive counts the planned faults after which a keep-alive tunnel still carried a request.
func (res *result) countKeptAlive() {
	for _, f := range res.faults {
		if f.kind.planned() && slices.ContainsFunc(res.requests, func(r request) bool {
			return r.reused && f.carried(r) && r.end.After(f.at) && r.start.Sub(f.at) <= signalDelay
		}) {
			res.keptAlive++
		}
	}
}

// checkSticky compares b with the latest requests of its sticky id. Any of those may have set the
// pin, because a slow request that ends last does not move a pin that a later one has set.
func (res *result) checkSticky(latest []request, b request) {
	if len(latest) > 0 && !slices.ContainsFunc(latest, func(a request) bool { return res.mayFollow(a, b) }) {
		res.addf(&res.moved, "sticky id left %s: %s", latest[len(latest)-1].exitIP, b)
	}
}

// mayFollow reports whether b, which finished after a, may use its exit. The id may leave only a
// disrupted proxy. If the requests overlapped, either may have been routed first.
func (res *result) mayFollow(a, b request) bool {
	return a.exitIP == b.exitIP || slices.ContainsFunc(res.faults, func(f fault) bool {
		return f.at.Before(b.end) && (f.ip == a.exitIP || (f.ip == b.exitIP && b.start.Before(a.end)))
	})
}

func (res *result) checkSurroundings() {
	var direct, leaks int
	for _, source := range res.direct {
		res.addf(&direct, "direct connection from %s", source)
	}
	for _, name := range res.leftovers {
		res.addf(&leaks, "left over: %s", name)
	}
	if res.final.exceed(res.baseline) {
		res.addf(&leaks, "gateway leak: %+v before the traffic and %+v after it", res.baseline, res.final)
	}
}

func (res *result) report(name string) scenario.Report {
	var gaps []string
	for _, kind := range res.required {
		if res.hits[kind] == 0 {
			gaps = append(gaps, fmt.Sprintf("no request was in flight on a %s proxy", kind))
		}
	}
	if res.keptAlive == 0 {
		gaps = append(gaps, "no keep-alive tunnel was in use on a draining proxy")
	}
	gaps = append(gaps, res.siteFaults.gaps()...)
	return scenario.Report{
		InvariantsHold: len(res.messages) == 0, Violations: res.messages, Gaps: gaps,
		Summary: fmt.Sprintf("%s: requests=%d drained=%d kept_alive=%d failed_inside=%d "+
			"site_requests=%d site_lost=%d site_wasted=%d "+
			"lost=%d corrupt=%d replayed=%d sticky_moved=%d direct=%d left=%d descriptors=%d/%d goroutines=%d/%d",
			name, len(res.requests), res.hits[Replaced]+res.hits[Deleted], res.keptAlive, res.inside,
			len(res.siteFaults.requests), res.siteLost, res.siteWasted,
			res.lost, res.corrupt, res.replayed, res.moved, len(res.direct), len(res.leftovers),
			res.final.descriptors, res.baseline.descriptors, res.final.goroutines, res.baseline.goroutines),
	}
}
